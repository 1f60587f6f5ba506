/**
 * Holds the history in memory below a temporary limit while the container is nearly full. It removes the oldest messages
 * of the least recently written logs, but never a position. The logs share their pages, so it then moves the remaining
 * messages together, which lets the allocator return pages to the system.
 */
import type { Tuning } from '../../mesh-options.js';
import type { Clock, Meter } from '../../ports.js';
import type { BlockAllocator } from '../log/block-allocator.js';
import type { ChannelLog } from '../log/channel-log.js';

/** Messages can always use this share of `historyBytes`. */
const MIN_SHARE = 1 / 3;
/** Each pass visits all logs, so it starts only if it can free this share of `historyBytes`. */
const TRIM_SHARE = 0.01;
const COMPACT_SHARE = 0.05;
/** The allocator keeps a few pages partly empty in any case. */
const MIN_COMPACT_BYTES = 1024 * 1024;
/** The work of one tick, in bytes. A visit to a log counts as `VISIT_BYTES`, and skipping one as `SKIP_BYTES`. */
const SLICE_BYTES = 8 * 1024 * 1024;
const VISIT_BYTES = 2048;
const SKIP_BYTES = 128;

export interface ShrinkableLogs {
  bytes(): number;
  /** Returns the memory of the maps, names and positions. */
  fixedBytes(): number;
  /** Returns the names of the logs, least recently written first. */
  names(): readonly string[];
  hasEntries(name: string): boolean;
  /** Calls `change` with the log if it still exists. A packed log is packed again afterward. */
  visit(name: string, change: (channelLog: ChannelLog) => void): void;
  /** Removes the log's oldest entry. Returns false if it has none, or if that entry must be kept. */
  evictOldest(channelLog: ChannelLog): boolean;
}

export class Shrinker {
  private requestedBytes = Number.POSITIVE_INFINITY;
  /** The bytes that the last pass could not remove, if they exceed the limit. */
  private keptBytes = 0;
  private isRunning = false;

  constructor(
    private readonly clock: Clock,
    private readonly meter: Meter,
    private readonly limits: Pick<Tuning, 'historyBytes'>,
    private readonly blocks: BlockAllocator,
    private readonly logs: ShrinkableLogs,
  ) {}

  /** Sets the limit. Infinity removes it. */
  shrinkTo(bytes: number): void {
    this.requestedBytes = bytes;
    if (bytes === Number.POSITIVE_INFINITY) this.keptBytes = 0;
    this.check();
  }

  /** Starts a pass if the logs exceed the limit. */
  check(): void {
    if (this.requestedBytes === Number.POSITIVE_INFINITY || this.isRunning) return;
    this.keptBytes = Math.min(this.keptBytes, this.logs.bytes());
    const excessBytes = this.logs.bytes() - Math.max(this.maxBytes, this.keptBytes);
    if (excessBytes <= TRIM_SHARE * this.limits.historyBytes && !this.isFragmented) return;
    this.isRunning = true;
    this.runLater(this.pass());
  }

  private get maxBytes(): number {
    return Math.max(this.requestedBytes, MIN_SHARE * this.limits.historyBytes + this.logs.fixedBytes());
  }

  private get isOverLimit(): boolean {
    return this.logs.bytes() > this.maxBytes;
  }

  private get isFragmented(): boolean {
    const { freeBytes } = this.blocks;
    const usefulBytes = Math.min(freeBytes, this.logs.bytes() + freeBytes - this.requestedBytes);
    return usefulBytes > Math.max(MIN_COMPACT_BYTES, COMPACT_SHARE * this.limits.historyBytes);
  }

  private runLater(pass: Iterator<number, void>): void {
    this.clock.defer(() => {
      for (let left = SLICE_BYTES; left > 0;) {
        const step = pass.next();
        if (step.done) return;
        left -= step.value;
      }
      this.runLater(pass);
    });
  }

  /** Yields the cost of each step. */
  private *pass(): Generator<number, void> {
    const { logs } = this;
    const hasReachedLimit = yield* this.trim();
    this.keptBytes = hasReachedLimit ? 0 : logs.bytes();
    if (this.isFragmented) {
      const end = this.blocks.compactEnd();
      for (const name of logs.names()) yield VISIT_BYTES + this.compact(name, end);
    }
    this.isRunning = false;
  }

  /** Returns false if the entries that must be kept exceed the limit. */
  private *trim(): Generator<number, boolean> {
    const { logs } = this;
    for (const name of logs.names()) {
      yield SKIP_BYTES;
      if (!logs.hasEntries(name)) continue;
      let removed = 0;
      let isDone = false;
      logs.visit(name, (channelLog) => {
        while (this.isOverLimit && logs.evictOldest(channelLog)) removed++;
        // Packing the log again can add a block, which must not cost a newer log its messages.
        isDone = !this.isOverLimit;
      });
      if (removed > 0) {
        this.meter.count('history_evictions_total');
        this.meter.count('drops_total', 1, 'history_bytes');
      }
      if (isDone) return true;
      yield VISIT_BYTES + removed * SKIP_BYTES;
    }
    return false;
  }

  private compact(name: string, end: number): number {
    let bytes = 0;
    this.logs.visit(name, ({ log }) => {
      log.compact(end);
      bytes = log.size;
    });
    return bytes;
  }
}
