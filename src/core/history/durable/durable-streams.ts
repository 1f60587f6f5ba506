/**
 * Holds this node's replicas of durable channels. Reads come from memory, and every change is also written to the
 * journal. Nothing is evicted, and entries are removed only when the channel's leader decides so.
 */

import type { LogSegment, ReplicaSummary } from '../../frames/durable.js';
import type { StoredEntry } from '../../frames/history.js';
import type { Tuning } from '../../mesh-options.js';
import type { Clock } from '../../ports.js';
import { Fifo } from '../../util/fifo.js';
import type { StreamLogs } from '../leader/protocol.js';
import { BlockAllocator } from '../log/block-allocator.js';
import { BlockCursor } from '../log/block-cursor.js';
import { EntryLog } from '../log/entry-log.js';
import { canTrimOldest } from '../log/retention.js';
import { Stream, type StreamRule } from '../log/stream.js';
import type { Journal } from './journal.js';
import type { EntryRecord, Store, StreamRecord } from './store.js';

/** The approximate memory overhead of a stream, and of an entry's record ID. */
const STREAM_BYTES = 1000;
const RECORD_ID_BYTES = 12;

export class DurableStream extends Stream {
  /** The term in which the replica was last written, or 0 if this node has no replica. */
  term = 0;
  /** The number of trailing entries that this node appended as leader but did not deliver. */
  undelivered = 0;
  /** The ID of the stream's record, and of the record of each entry in the log. */
  recordId = 0;
  entryIds = new Fifo<number>();
}

/** The new contents of a replica, as described by a `replace` segment. */
export type Replacement = Omit<LogSegment, 'action' | 'channel'>;

export class DurableStreams implements StreamLogs {
  /** The number of entries in all streams. */
  entries = 0;
  private readonly byName = new Map<string, DurableStream>();
  private readonly cursor = new BlockCursor(new BlockAllocator());

  constructor(
    private readonly journal: Journal,
    private readonly store: Pick<Store, 'wallTime'>,
    private readonly clock: Clock,
    private readonly limits: Pick<Tuning, 'historyRecent' | 'publishTimeoutMs'>,
  ) {}

  /** The approximate memory used by all streams. */
  get bytes(): number {
    return this.cursor.blocks.size + this.byName.size * STREAM_BYTES + this.entries * RECORD_ID_BYTES;
  }
  /** Returns the streams that have a replica on this node. */
  stored(): DurableStream[] {
    return [...this.byName.values()].filter(({ term }) => term > 0);
  }
  get size(): number {
    return this.byName.size;
  }

  find(name: string): DurableStream | undefined {
    return this.byName.get(name);
  }
  get(name: string): DurableStream {
    let stream = this.byName.get(name);
    if (stream === undefined) {
      stream = new DurableStream(name, new EntryLog(this.cursor));
      this.byName.set(name, stream);
    }
    return stream;
  }
  /** Forgets a stream that has neither a replica nor waiting requests. */
  release(stream: DurableStream): void {
    if (stream.term === 0 && stream.waitingForLeader === null && this.byName.get(stream.name) === stream)
      this.byName.delete(stream.name);
  }

  summarize(stream: DurableStream): ReplicaSummary {
    const { name: channel, term, epochHistory, firstOffset, lastOffset, maxEntries: size, ttlMs, undelivered } = stream;
    const idleMs = this.idleMsOf(stream);
    return {
      channel,
      term,
      epochHistory,
      firstOffset,
      lastOffset,
      size,
      ttlMs,
      idleMs,
      bytes: stream.log.size,
      undelivered,
    };
  }
  idleMsOf({ touchedAt }: DurableStream): number {
    return Math.max(0, Math.round(this.clock.now() - touchedAt));
  }

  // ── loading ──

  /** Applies a record from the store. A time in the future counts as now, because the wall clock may have been set back. */
  load(
    id: number,
    record: StreamRecord | EntryRecord,
    loadedAt: { readonly wall: number; readonly now: number },
  ): void {
    const stream = this.get(record.channel);
    const at = loadedAt.now - Math.max(0, loadedAt.wall - record.time);
    const isFirst = stream.term === 0 && stream.log.length === 0;
    stream.touchedAt = isFirst ? at : Math.max(stream.touchedAt, at);
    if (record.kind === 'entry') {
      stream.lastOffset = record.offset;
      stream.log.push(record.offset, record, at);
      stream.entryIds.push(id);
      this.entries++;
      return;
    }
    stream.recordId = id;
    stream.term = record.term;
    stream.epochHistory = record.epochHistory;
    stream.maxEntries = record.size;
    stream.ttlMs = record.ttlMs;
    if (stream.log.length === 0) stream.lastOffset = record.lastOffset;
  }

  // ── changes ──

  applyRule(stream: DurableStream, { size, ttlMs }: StreamRule): void {
    if (size === 0 || (size === stream.maxEntries && ttlMs === stream.ttlMs)) return;
    stream.maxEntries = size;
    stream.ttlMs = ttlMs;
    if (stream.term > 0) this.saveMetadata(stream);
  }

  /** Appends an entry and returns its offset. */
  append(stream: DurableStream, entry: StoredEntry): number {
    const offset = ++stream.lastOffset;
    const now = this.clock.now();
    stream.touchedAt = now;
    stream.log.push(offset, entry, now - entry.ageMs);
    stream.entryIds.push(this.journal.add(this.recordOf(stream, offset, entry, entry.ageMs)));
    this.entries++;
    return offset;
  }

  /**
   * Applies the size and TTL limits to the committed entries. Only the leader calls this method. Recent entries stay
   * beyond `size` for a few seconds, so that publish retries are recognized.
   */
  trim(stream: DurableStream): void {
    const committed = stream.leaderState?.committed ?? 0;
    const now = this.clock.now();
    while (canTrimOldest(stream, committed, now, this.limits, true)) this.shift(stream);
  }

  /** Removes the entries up to `upTo`. */
  remove(stream: DurableStream, upTo: number): void {
    while (stream.log.length > 0 && stream.log.first! <= upTo) this.shift(stream);
  }

  /** Rule D5: replaces the replica in one batch, so that a partial copy never carries the new term. */
  replace(stream: DurableStream, term: number, contents: Replacement): void {
    const { from, entries, firstOffset, epochHistory, size, ttlMs, idleMs } = contents;
    this.truncate(stream, firstOffset < from ? from - 1 : 0);
    stream.lastOffset = from - 1;
    for (const entry of entries) this.append(stream, entry);
    this.remove(stream, firstOffset - 1);
    stream.term = term;
    stream.epochHistory = epochHistory;
    stream.maxEntries = size;
    stream.ttlMs = ttlMs;
    stream.touchedAt = this.clock.now() - idleMs;
    stream.undelivered = 0;
    this.saveMetadata(stream);
  }

  drop(stream: DurableStream): void {
    this.truncate(stream, 0);
    this.journal.remove(stream.recordId);
    stream.recordId = 0;
    stream.term = 0;
    stream.epochHistory = [];
    stream.lastOffset = 0;
    stream.undelivered = 0;
    this.release(stream);
  }

  /** Saves the unexpired entries for the operator, and drops the replica. */
  discard(stream: DurableStream): void {
    const now = this.clock.now();
    for (const entry of stream.log.from(0))
      if (now - entry.at < stream.ttlMs)
        this.journal.setAside(this.recordOf(stream, entry.offset, entry, now - entry.at));
    this.drop(stream);
  }

  private shift(stream: DurableStream): void {
    stream.log.shift();
    this.journal.remove(stream.entryIds.shift()!);
    this.entries--;
    // The stream record is now the only record that holds the last offset.
    if (stream.log.length === 0) this.saveMetadata(stream);
  }

  /** Removes the entries after `offset`. */
  private truncate(stream: DurableStream, offset: number): void {
    const { log, entryIds } = stream;
    log.truncate(offset);
    if (log.length === entryIds.length) return;
    this.entries -= entryIds.length - log.length;
    stream.entryIds = new Fifo();
    for (let id = entryIds.shift(); id !== undefined; id = entryIds.shift()) {
      if (stream.entryIds.length < log.length) stream.entryIds.push(id);
      else this.journal.remove(id);
    }
  }

  private saveMetadata(stream: DurableStream): void {
    const { name: channel, term, epochHistory, lastOffset, maxEntries: size, ttlMs } = stream;
    const time = this.wallTimeBefore(this.idleMsOf(stream));
    this.journal.remove(stream.recordId);
    stream.recordId = this.journal.add({ kind: 'stream', channel, term, epochHistory, lastOffset, size, ttlMs, time });
  }

  private recordOf(stream: Stream, offset: number, entry: Omit<StoredEntry, 'ageMs'>, ageMs: number): EntryRecord {
    const { key, by, seq, binary, data, headers } = entry;
    const time = this.wallTimeBefore(ageMs);
    return { kind: 'entry', channel: stream.name, offset, key, by, seq, binary, data, headers, time };
  }

  private wallTimeBefore(ms: number): number {
    return Math.max(0, Math.round(this.store.wallTime() - ms));
  }
}
