/** Warns when over half of the memory limit survives a garbage collection, and names the script's largest tables. */
import type { Log } from '../../core/ports.js';
import type { TableSize } from '../vm/largest-tables.js';
import type { Vm } from '../vm/vm.js';

/** The fraction of the limit above which the node warns. Allocator overhead can fail callbacks well below the limit. */
const WARN_ABOVE = 0.5;
/** The warning is repeated when the retained memory has grown by this fraction of the limit. */
const GROWTH = 0.1;
const WARNING_INTERVAL_MS = 60_000;
/**
 * A collection blocks the node, so the time between two of them doubles up to a maximum. The maximum is higher while
 * the warning is active, because a collection then only shows whether it can end.
 */
const COLLECTION_INTERVAL_MS = { first: 5000, max: 60_000, maxWhileHigh: 900_000 };
const MAX_TABLES = 3;
/** A table is named only if it holds this fraction of the limit. */
const MIN_TABLE_SHARE = 0.02;

const megabytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MB`;

export class MemoryWarning {
  private warned: { readonly ratio: number; readonly text: string } | null = null;
  private intervalMs = COLLECTION_INTERVAL_MS.first;
  private collectedAt = Number.NEGATIVE_INFINITY;
  private warnedAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly vm: Vm,
    private readonly log: Log,
    private readonly entry: string,
    private readonly largestTables: () => TableSize[],
  ) {}

  /** The fraction of the memory limit that survived the last full collection. */
  get retainedRatio(): number {
    return this.vm.memory.retainedBytes / this.vm.memory.limitBytes;
  }

  /** The current warning, or null. */
  get text(): string | null {
    return this.retainedRatio > WARN_ABOVE ? (this.warned?.text ?? null) : null;
  }

  /** Starts over for a new version. Suspended callbacks of the previous one get a few seconds to release its data. */
  reset(): void {
    const now = performance.now();
    this.warned = null;
    this.intervalMs = COLLECTION_INTERVAL_MS.first;
    this.collectedAt = now;
    this.warnedAt = now + this.intervalMs - WARNING_INTERVAL_MS;
  }

  /** Logs the warning if it is due. No callback may be running. */
  check(now = performance.now()): void {
    const { memory } = this.vm;
    this.collectIfDue(now);
    const ratio = this.retainedRatio;
    if (ratio <= WARN_ABOVE) {
      this.warned = null;
      return;
    }
    if (now - this.warnedAt < WARNING_INTERVAL_MS) return;
    if (this.warned !== null && ratio < this.warned.ratio + GROWTH) return;
    this.warnedAt = now;
    this.warned = { ratio, text: this.describe() };
    this.log.warn(this.warned.text, {
      event: 'script_memory_high',
      entry: this.entry,
      retainedBytes: memory.retainedBytes,
      limitBytes: memory.limitBytes,
    });
  }

  /**
   * The VM's own collections can be 25% of the limit apart, and an idle VM has none. Without this one, the
   * warning could start only when callbacks fail, and might never end.
   */
  private collectIfDue(now: number): void {
    const { memory, memoryBytes } = this.vm;
    if (memoryBytes <= memory.limitBytes * WARN_ABOVE) return;
    const maxMs = this.retainedRatio > WARN_ABOVE ? COLLECTION_INTERVAL_MS.maxWhileHigh : COLLECTION_INTERVAL_MS.max;
    const intervalMs = Math.min(this.intervalMs, maxMs);
    if (now - this.collectedAt < intervalMs) return;
    this.collectedAt = now;
    this.intervalMs = intervalMs * 2;
    memory.collect();
  }

  private describe(): string {
    const { retainedBytes, limitBytes } = this.vm.memory;
    const tables = this.largestTables()
      .filter(({ bytes }) => bytes >= limitBytes * MIN_TABLE_SHARE)
      .slice(0, MAX_TABLES)
      .map(
        ({ name, entries, bytes }) =>
          `${name} (entries: ${entries}, about ${megabytes(Math.min(bytes, retainedBytes))})`,
      );
    const advice =
      tables.length > 0
        ? `Largest tables: ${tables.join(', ')}. Remove entries that are no longer needed`
        : 'No large table was found in its variables. Check connection contexts and suspended callbacks, which also keep the data of replaced versions';
    return `${this.entry} retains ${megabytes(retainedBytes)} of its ${megabytes(limitBytes)} after garbage collection, and callbacks fail when its memory is full. ${advice}, or raise lua.memoryLimitMb`;
  }
}
