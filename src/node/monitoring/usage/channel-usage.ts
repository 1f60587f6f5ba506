/** Counts publishes, published bytes and deliveries by channel group, while the `channelGroups` setting is not empty. */
import { isInternalChannel, isResumableChannel, RESUMABLE_PREFIX } from '../../../core/channels/internal-names.js';
import type { UsageCounter } from '../../../core/monitoring/usage-counter.js';
import type { Cancel, Clock } from '../../../core/ports.js';
import { GroupPatterns } from './group-patterns.js';
import type { Figure } from './group-series.js';
import { GroupTable } from './group-table.js';

/** The interval at which busy groups can take over labels. */
export const PERIOD_MS = 10_000;

export class ChannelUsage implements UsageCounter {
  private patterns = new GroupPatterns([]);
  /** Null while counting is off. */
  private table: GroupTable | null = null;
  private cancel: Cancel = () => {};

  constructor(private readonly clock: Clock) {}

  get isEnabled(): boolean {
    return this.table !== null;
  }

  /** Replaces the patterns, and removes the groups of the previous ones. An empty list stops counting. */
  configure(patterns: readonly string[]): void {
    this.cancel();
    this.patterns = new GroupPatterns(patterns);
    this.table?.clear();
    this.table = patterns.length === 0 ? null : (this.table ?? new GroupTable());
    if (this.table !== null) this.beginPeriod(this.table);
  }

  published(channel: string, bytes: number): void {
    if (this.table !== null) this.add(this.table, channel, 1, bytes, 0);
  }

  delivered(channel: string, subscribers: number): void {
    if (this.table !== null && subscribers > 0) this.add(this.table, channel, 0, 0, subscribers);
  }

  /** Returns the values of one counter by label. */
  scrape(figure: Figure): Map<string, number> {
    const now = this.clock.now();
    return new Map(this.table?.series().map((series) => [series.label, series.scrape(figure, now)]));
  }

  private add(table: GroupTable, channel: string, publishes: number, bytes: number, deliveries: number): void {
    if (!isInternalChannel(channel)) table.add(this.patterns.groupOf(channel), publishes, bytes, deliveries);
    // Only the writes of a stream are counted, because its readers also receive data without a subscription.
    else if (publishes > 0 && isResumableChannel(channel))
      table.add(this.patterns.groupOf(channel.slice(RESUMABLE_PREFIX.length)), publishes, bytes, 0);
  }

  private beginPeriod(table: GroupTable): void {
    this.cancel = this.clock.after(PERIOD_MS, () => {
      table.endPeriod();
      this.beginPeriod(table);
    });
  }
}
