/**
 * The copies that this node holds: one stream per channel with history, whoever is its sequencer. What is kept is bounded by the
 * rule of the channel (entries, age) and by the bytes of the whole node. Who may change a copy is replication/replica.ts and replication/leader.ts.
 */

import type { Epoch, StoredEntry } from '../../frames/history.js';
import type { Tuning } from '../../mesh-options.js';
import type { Clock, Meter } from '../../ports.js';
import { Fifo } from '../../util/fifo.js';
import { BlockAllocator } from './block-allocator.js';
import { BlockCursor } from './block-cursor.js';
import { IdleStreamPacker, type SleeperDeps } from './idle-streams.js';
import { EntryLog } from './log.js';
import { Stream } from './stream.js';

/** What the name of a stream takes in memory, about. */
const STREAM_BYTES = 100;
/** Which stream was longest without a message is known to so many ms. */
const ORDER_MS = 1000;
const SWEEP_MS = 1000;
/** Streams looked at in one go, or fewer where some are compressed; where there are more, the next ones follow soon. */
const SWEEP_STREAMS = 500;
const SWEEP_ON_MS = 50;
/** To compress so many bytes counts as one look: at most a twentieth of the time goes there. */
const LOOK_BYTES = 128;

export interface StreamRule {
  readonly size: number;
  readonly ttlMs: number;
}

/** Time to live of what is forgotten by nobody but its sequencer: the stream tells who is there. */
export const FOREVER = Number.MAX_SAFE_INTEGER;

export type StreamLimits = Pick<
  Tuning,
  'historyBytes' | 'historyMetaTtlMs' | 'historyAwakeMs' | 'historyCompressMs' | 'historyRecent' | 'publishTimeoutMs'
>;

export interface StreamDeps extends SleeperDeps {
  /** Somebody is subscribed to the channel, on any node. */
  isHeard(channel: string): boolean;
}

export class StreamStore {
  /** Of all streams. */
  entries = 0;
  /** Called when one has been forgotten. */
  dropped: (stream: Stream) => void = () => {};
  /** In the order in which they were last written (ORDER_MS); of a stream that sleeps, the place where it does (storage/idle-streams.ts). */
  private readonly byName = new Map<string, Stream | number>();
  /** Streams that may soon sleep, and how many of them are looked at when the turn ends. */
  private readonly tired = new Fifo<Stream>();
  private looks = 0;
  /** Where all logs are. */
  private readonly cursor = new BlockCursor(new BlockAllocator());
  readonly sleepers: IdleStreamPacker;
  private sweeping = false;
  private evicting = false;
  private sweep: Iterator<[string, Stream | number]> | null = null;
  /** Streams that the sweep still has to look at. */
  private unswept = 0;

  constructor(
    private readonly clock: Clock,
    private readonly meter: Meter,
    private readonly limits: StreamLimits,
    private readonly ruleOf: (channel: string) => StreamRule | null,
    private readonly deps: StreamDeps,
  ) {
    this.sleepers = new IdleStreamPacker(this.cursor, deps);
  }

  get size(): number {
    return this.byName.size;
  }
  /** That they take, about. */
  get bytes(): number {
    return this.cursor.blocks.size + this.byName.size * STREAM_BYTES;
  }
  names(): string[] {
    return [...this.byName.keys()];
  }
  /** Something is known of one. */
  get holdsAny(): boolean {
    for (const held of this.byName.values()) if (typeof held === 'number' || held.epochHistory.length > 0) return true;
    return false;
  }
  awake(): Stream[] {
    return [...this.byName.values()].filter((held) => typeof held !== 'number');
  }

  find(name: string): Stream | undefined {
    const held = this.byName.get(name);
    return typeof held === 'number' ? this.unpack(name, held) : held;
  }
  get(name: string): Stream {
    let stream = this.find(name);
    if (stream === undefined) {
      stream = this.blank(name);
      stream.touchedAt = this.clock.now();
      const rule = this.ruleOf(name);
      if (rule !== null) this.rule(stream, rule);
      this.byName.set(name, stream);
      this.schedulePack(stream);
      this.sweepLater();
    }
    return stream;
  }

  /** One of which nothing is known, and which is not kept. */
  blank(name: string): Stream {
    return new Stream(name, new EntryLog(this.cursor));
  }

  // ── asleep and awake ──

  private unpack(name: string, place: number): Stream {
    const stream = this.blank(name);
    this.sleepers.wake(stream, place);
    this.byName.set(name, stream);
    // One that was used a moment ago is left to the sweep.
    if (stream.touchedAt <= this.clock.now() - this.limits.historyAwakeMs) this.schedulePack(stream);
    return stream;
  }

  /** It falls asleep as soon as nothing waits for it. */
  private schedulePack(stream: Stream): void {
    this.tired.push(stream);
    if (this.looks === 0) this.clock.defer(this.laySome);
    this.looks += 2;
  }

  private readonly laySome = (): void => {
    const { tired } = this;
    for (let left = Math.min(this.looks, tired.length); left > 0; left--) {
      const stream = tired.shift()!;
      if (this.byName.get(stream.name) === stream && !this.pack(stream)) tired.push(stream);
    }
    this.looks = 0;
  };

  /** It is looked at again at `latest`, or earlier when something of it is to go. */
  private pack(stream: Stream, latest = this.clock.now() + this.limits.historyCompressMs): boolean {
    const sleeps = this.sleepers.maySleep(stream);
    if (sleeps) this.byName.set(stream.name, this.sleepers.lay(stream, Math.min(latest, this.nextAt(stream))));
    return sleeps;
  }

  /** When the oldest entry is too old, or else the stream. What is compressed goes all at once, with the newest. */
  private nextAt({ log, ttlMs, touchedAt }: Stream): number {
    if (log.length === 0) return touchedAt + this.limits.historyMetaTtlMs;
    return (log.isCompressed ? touchedAt : log.firstAt) + ttlMs;
  }

  rule(stream: Stream, { size, ttlMs }: StreamRule): void {
    if (size === 0) return;
    stream.maxEntries = size;
    stream.ttlMs = ttlMs;
  }

  /** One more entry; returns its offset. */
  append(stream: Stream, entry: StoredEntry): number {
    const now = this.clock.now();
    const offset = ++stream.lastOffset;
    stream.log.push(offset, entry, now - entry.ageMs);
    this.entries++;
    this.touch(stream, now);
    this.trim(stream, now);
    if (this.bytes > this.limits.historyBytes && !this.evicting) {
      this.evicting = true;
      this.clock.defer(() => this.evict());
    }
    return offset;
  }

  private touch(stream: Stream, now: number): void {
    stream.touchedAt = now;
    if (now - stream.latestAt < ORDER_MS) return;
    stream.latestAt = now;
    this.byName.delete(stream.name);
    this.byName.set(stream.name, stream);
  }

  store(stream: Stream, entries: readonly StoredEntry[]): void {
    for (const entry of entries) this.append(stream, entry);
  }

  /** The copy is another one from here on: of its own entries it keeps those up to `base`. The next entry is `from`. */
  resetLog(stream: Stream, epochHistory: readonly Epoch[], base: number, from: number): void {
    const { log } = stream;
    const { length } = log;
    if (base > 0) log.cut(base);
    else log.clear();
    this.entries += log.length - length;
    stream.epochHistory = epochHistory;
    stream.lastOffset = from - 1;
    // It was said of the entries that are kept, not of others that get their offsets.
    stream.purgedOffset = Math.min(stream.purgedOffset, base);
    stream.touchedAt = this.clock.now();
    // Positions before the oldest epoch cannot be told any more.
    while (log.length > 0 && log.first! < epochHistory[0].from) this.shift(stream);
  }

  /**
   * Replaces the lineage with a root epoch and appends the entries after offset `purgedOffset` to it again. The entries keep their order,
   * age and idempotency keys, but get new positions.
   */
  rebase(stream: Stream, root: Epoch, purgedOffset: number): void {
    const entries = stream.log.from(purgedOffset + 1);
    this.resetLog(stream, [root], 0, root.from);
    for (const entry of entries) stream.log.push(++stream.lastOffset, entry, entry.at);
    this.entries += entries.length;
  }

  /**
   * The rule's bounds. What is not known to all keepers stays, since it is still to be delivered; and it takes the place of nothing that
   * was, since it may come to nothing.
   */
  trim(stream: Stream, now = this.clock.now()): void {
    const { log, maxEntries: size, ttlMs, lastOffset, touchedAt } = stream;
    const last = stream.lead?.committed ?? lastOffset;
    if (touchedAt <= now - ttlMs && lastOffset <= last) return this.empty(stream);
    while (log.length > 0 && log.first! <= last) {
      const newer = last - log.first!;
      if ((newer < size || this.isRecent(log, newer, now)) && log.firstAt > now - ttlMs) return;
      this.shift(stream);
    }
  }

  /** Where there is room, a few entries wait for publishers who ask again, and for subscribers who missed something on the way. */
  private isRecent(log: EntryLog, newer: number, now: number): boolean {
    const { historyRecent, historyBytes, publishTimeoutMs } = this.limits;
    return newer < historyRecent && log.firstAt > now - 2 * publishTimeoutMs && this.bytes * 2 < historyBytes;
  }

  /** Nothing up to that offset is kept any more, here or by whoever gets this copy. */
  remove(stream: Stream, upTo: number): void {
    if (upTo <= stream.purgedOffset) return;
    stream.purgedOffset = upTo;
    while (stream.log.length > 0 && stream.log.first! <= upTo) this.shift(stream);
  }

  private empty({ log }: Stream): void {
    this.entries -= log.length;
    log.clear();
  }

  private shift(stream: Stream): void {
    stream.log.shift();
    this.entries--;
  }

  /** The node ends: with the last stream the looking at them does, too. */
  stop(): void {
    this.byName.clear();
  }

  /** Those that were longest without a message lose their entries, then are forgotten: positions on them are answered `false`. */
  private evict(): void {
    this.evicting = false;
    for (const forget of [false, true]) {
      for (const [name, held] of this.byName) {
        if (this.bytes <= this.limits.historyBytes) return;
        if (!forget && typeof held === 'number' && this.sleepers.look(held).entries === 0) continue;
        const stream = this.find(name)!;
        if (stream.lead?.uncommitted.length || stream.ttlMs === FOREVER) continue;
        if (stream.log.length > 0) {
          this.meter.count('history_evictions_total');
          this.meter.count('drops_total', 1, 'history_bytes');
        }
        if (forget) this.drop(stream);
        else this.empty(stream);
      }
    }
  }

  /** Forgets it; what others are known to have of it stays known. Who leads it stops to. */
  drop(stream: Stream): void {
    this.empty(stream);
    stream.epochHistory = [];
    stream.lastOffset = 0;
    stream.notifyOffset = 0;
    stream.purgedOffset = 0;
    stream.checkedViewDigest = '';
    this.dropped(stream);
    // Whoever waited for it may have begun it anew.
    if (stream.lead !== null || stream.replicaReports !== null || stream.waitingForLeader !== null) return;
    if (this.byName.get(stream.name) !== stream) return;
    this.byName.delete(stream.name);
  }

  /** Nothing is known of it and nobody waits for it. */
  release(stream: Stream): void {
    if (
      stream.epochHistory.length === 0 &&
      stream.replicaReports === null &&
      stream.waitingForLeader === null &&
      stream.lead === null
    )
      this.drop(stream);
  }

  private sweepLater(): void {
    if (this.sweeping) return;
    this.sweeping = true;
    this.clock.after(this.byName.size > SWEEP_STREAMS ? SWEEP_ON_MS : SWEEP_MS, () => {
      this.sweeping = false;
      this.sweepSome();
      if (this.byName.size > 0) this.sweepLater();
    });
  }

  /** What is written meanwhile comes to the end of the list again and again: a sweep is over when it has looked at as many as there were. */
  private sweepSome(): void {
    if (this.sweep === null) {
      this.sweep = this.byName.entries();
      this.unswept = this.byName.size;
    }
    const now = this.clock.now();
    const { historyAwakeMs, historyMetaTtlMs } = this.limits;
    for (let left = SWEEP_STREAMS; left > 0; left--) {
      const next = this.sweep.next();
      if (next.done || this.unswept-- === 0) {
        this.sweep = null;
        return;
      }
      const [name, held] = next.value;
      const slept = typeof held === 'number';
      if (slept && this.sleepers.look(held).wakeAt > now) continue;
      const stream = this.find(name)!;
      this.trim(stream, now);
      // The metadata TTL applies only to an empty stream, so it never shortens the TTL of the messages.
      const isEmpty = stream.log.length === 0 && !stream.lead?.uncommitted.length;
      const isOld = isEmpty && stream.touchedAt <= now - historyMetaTtlMs && stream.ttlMs !== FOREVER;
      if (isOld && !this.deps.isHeard(name)) this.drop(stream);
      // With the next message it would begin anew, and subscribers who have missed nothing would be told of a gap.
      else if (isOld) stream.touchedAt = now;
      else if (stream.touchedAt <= now - historyAwakeMs) {
        if (slept) left -= stream.log.compress() / LOOK_BYTES;
        if (!this.pack(stream, slept ? Number.POSITIVE_INFINITY : undefined)) stream.log.rest();
      }
    }
  }
}
