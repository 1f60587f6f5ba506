/** Builds the indexes of the maps that this node leads, and keeps the recently used ones within a memory limit. */
import type { Position } from '../../message/message.js';
import { Fifo } from '../../util/fifo.js';
import { LinkedMap } from '../../util/linked-map.js';
import type { LedLog } from '../leader/led-log.js';
import type { AnyChannelLog } from '../log/channel-log.js';
import { positionAt } from '../log/position.js';
import { type Charge, MapIndex } from './map-index.js';

interface Cached {
  readonly index: MapIndex;
  /** The position of the last entry that the index has applied. */
  readonly position: Position;
  readonly heapBytes: number;
}

/** The maximum number of indexes that are being built, and of those that wait for their turn. */
const MAX_LOADING = 8;
const MAX_QUEUED = 4096;

export class IndexCache {
  /** Least recently used first. */
  private readonly cached = new LinkedMap<string, Cached>();
  private bytes = 0;
  private readonly requested = new Set<AnyChannelLog>();
  private readonly queue = new Fifo<() => void>();
  private loading = 0;
  private isStarting = false;

  constructor(
    private readonly maxBytes: number,
    private readonly charge: Charge,
  ) {}

  /** Returns the index if the log still ends at its position and still has its snapshots. */
  find({ name, epochHistory, firstOffset, lastOffset }: AnyChannelLog): MapIndex | undefined {
    const cached = this.cached.get(name);
    if (cached === undefined) return undefined;
    const { index, position } = cached;
    const isCurrent = position.offset === lastOffset && position.epoch === positionAt(epochHistory, lastOffset).epoch;
    if (isCurrent && firstOffset <= (index.snapshots[0]?.from ?? firstOffset)) return index;
    this.delete(name);
    return undefined;
  }

  /** Records that the index has applied the whole log. The newest index stays even if it exceeds the limit. */
  update({ name, epochHistory, lastOffset }: AnyChannelLog, index: MapIndex): void {
    const { heapBytes } = index;
    const before = this.cached.get(name);
    if (before?.index !== index) before?.index.releaseAll();
    this.cached.set(name, { index, position: positionAt(epochHistory, lastOffset), heapBytes });
    this.bytes += heapBytes - (before?.heapBytes ?? 0);
    while (this.bytes > this.maxBytes && this.cached.size > 1) this.delete(this.cached.oldest!.key);
  }

  retain(isKept: (name: string) => boolean): void {
    for (const [name] of this.cached) if (!isKept(name)) this.delete(name);
  }

  private delete(name: string): void {
    const cached = this.cached.get(name);
    if (cached === undefined) return;
    cached.index.releaseAll();
    this.bytes -= cached.heapBytes;
    this.cached.delete(name);
  }

  /**
   * Builds the index. Calls `done` once, possibly before it returns, with null if the log cannot be read now. It does
   * nothing if the index is already being built.
   */
  load(log: LedLog, done: (index: MapIndex | null) => void): void {
    const { channelLog } = log;
    if (this.requested.has(channelLog)) return;
    if (this.queue.length >= MAX_QUEUED) return done(null);
    this.requested.add(channelLog);
    this.queue.push(() =>
      build(log, new MapIndex(this.charge), (index) => {
        this.loading--;
        this.requested.delete(channelLog);
        if (index !== null) this.update(channelLog, index);
        done(index);
        this.startQueued();
      }),
    );
    this.startQueued();
  }

  private startQueued(): void {
    if (this.isStarting) return;
    this.isStarting = true;
    while (this.queue.length > 0 && this.loading < MAX_LOADING) {
      this.loading++;
      this.queue.shift()!();
    }
    this.isStarting = false;
  }
}

function build({ channelLog, state, leader }: LedLog, index: MapIndex, done: (index: MapIndex | null) => void): void {
  const continueAt = (next: number): void => {
    if (channelLog.leaderState !== state) return done(null);
    if (next > channelLog.lastOffset) return done(index);
    leader.pages.loadPage(channelLog, next, channelLog.lastOffset, (page) => {
      if (typeof page === 'string' || page.first > next) return done(null);
      for (const entry of page.entries) index.apply(entry);
      continueAt(next + page.entries.length);
    });
  };
  continueAt(channelLog.firstOffset);
}
