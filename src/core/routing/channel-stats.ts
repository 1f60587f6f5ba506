/**
 * The busiest channels of this node. Counting each message by its channel would cost every publish, so it is done only while
 * somebody looks, and for some seconds after.
 */
import type { Cancel, Clock } from '../ports.js';

export interface ChannelTraffic {
  readonly channel: string;
  /** Publishes that entered the mesh here, and deliveries to subscribers here, per second. */
  readonly publishes: number;
  readonly deliveries: number;
}

/** Rates are those of the last whole window. */
const WINDOW_MS = 2000;
/** Counting goes on for so many windows after the last look. */
const WINDOWS = 5;
/** Channels counted in one window. Busy ones are among the first to come; later names are left out. */
const COUNTED = 20_000;
/** Channels told, the busiest first. */
const TOLD = 200;

interface Count {
  publishes: number;
  deliveries: number;
}

export class ChannelStats {
  /** Null while nobody looks. */
  private counts: Map<string, Count> | null = null;
  private last: readonly ChannelTraffic[] = [];
  private since = 0;
  private windowsLeft = 0;
  private cancel: Cancel = () => {};

  constructor(private readonly clock: Clock) {}

  /** The busiest channels of the last window; none at the first look. */
  look(): readonly ChannelTraffic[] {
    this.windowsLeft = WINDOWS;
    if (this.counts === null) this.begin();
    return this.last;
  }

  stop(): void {
    this.cancel();
    this.counts = null;
    this.last = [];
  }

  published(channel: string): void {
    if (this.counts !== null) this.add(this.counts, channel, 1, 0);
  }

  delivered(channel: string, subscribers: number): void {
    if (this.counts !== null) this.add(this.counts, channel, 0, subscribers);
  }

  private add(counts: Map<string, Count>, channel: string, publishes: number, deliveries: number): void {
    const count = counts.get(channel);
    if (count !== undefined) {
      count.publishes += publishes;
      count.deliveries += deliveries;
    } else if (counts.size < COUNTED) counts.set(channel, { publishes, deliveries });
  }

  private begin(): void {
    this.counts = new Map();
    this.since = this.clock.now();
    this.cancel = this.clock.after(WINDOW_MS, () => this.turn());
  }

  /** One window ends, and the next begins if somebody has looked lately. */
  private turn(): void {
    const seconds = (this.clock.now() - this.since) / 1000;
    const all = [...(this.counts ?? [])].map(([channel, { publishes, deliveries }]) => ({
      channel,
      publishes: publishes / seconds,
      deliveries: deliveries / seconds,
    }));
    if (--this.windowsLeft <= 0) return this.stop();
    this.last = all.sort(busier).slice(0, TOLD);
    this.begin();
  }
}

/** What a channel costs is its messages in and out. */
export function busier(a: ChannelTraffic, b: ChannelTraffic): number {
  return b.publishes + b.deliveries - a.publishes - a.deliveries || (a.channel < b.channel ? -1 : 1);
}
