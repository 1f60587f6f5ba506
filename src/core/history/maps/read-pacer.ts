/**
 * Hands large maps to their readers over several iterations of the event loop. Each reader encodes the map for its own
 * protocol, which takes milliseconds, and many readers can share one response of the leader.
 */
import type { MapState } from '../../map.js';
import type { Clock } from '../../ports.js';

interface Delivery {
  readonly query: string;
  readonly cost: number;
  /** In reverse order. */
  readonly readers: (() => void)[];
}

/** The work of one iteration, in keys. A map also counts one key for every `BYTES_PER_KEY`. */
const KEYS_PER_TURN = 2000;
const BYTES_PER_KEY = 1000;
/** Each delivery keeps a map in memory. Beyond this total cost, the oldest ones are completed at once. */
const MAX_HELD_KEYS = 50_000;

export class ReadPacer {
  private readonly deliveries = new Set<Delivery>();
  private heldKeys = 0;
  private isScheduled = false;

  constructor(
    private readonly clock: Clock,
    private readonly finished: () => void,
  ) {}

  /** Returns true while readers wait for this query. Further ones should wait too, so that they share the next read. */
  isDelivering(query: string): boolean {
    for (const delivery of this.deliveries) if (delivery.query === query) return true;
    return false;
  }

  /** Calls each reader once, in order. */
  deliver(query: string, { entries }: MapState, readers: readonly (() => void)[]): void {
    const cost = Math.ceil(entries.reduce((sum, { data }) => sum + 1 + data.length / BYTES_PER_KEY, 0));
    if (cost * readers.length <= KEYS_PER_TURN) {
      for (const reader of readers) reader();
      return;
    }
    for (const oldest of this.deliveries)
      if (this.heldKeys + cost > MAX_HELD_KEYS) this.serve(oldest, oldest.readers.length);
    this.deliveries.add({ query, cost, readers: readers.toReversed() });
    this.heldKeys += cost;
    this.schedule();
  }

  private schedule(): void {
    if (this.isScheduled || this.deliveries.size === 0) return;
    this.isScheduled = true;
    this.clock.after(0, () => {
      this.isScheduled = false;
      const [next] = this.deliveries;
      if (next !== undefined) this.serve(next, Math.ceil(KEYS_PER_TURN / next.cost));
      this.schedule();
    });
  }

  /** The deliveries take turns, so the readers of one map do not delay those of another. */
  private serve(delivery: Delivery, count: number): void {
    const { readers, cost } = delivery;
    this.deliveries.delete(delivery);
    for (let left = count; left > 0 && readers.length > 0; left--) readers.pop()!();
    if (readers.length > 0) return void this.deliveries.add(delivery);
    this.heldKeys -= cost;
    this.finished();
  }

  stop(): void {
    for (const delivery of this.deliveries) this.serve(delivery, delivery.readers.length);
  }
}
