/** Compares the chunks of one log with its head. See docs/internals/repair.md "Logs". */
import { type Ranges, rangeAt, rangeOf, without } from '../../../core/history/durable/model/ranges.js';
import type { EntryRecord, Erasure, OffsetRange } from '../../../core/history/durable/model/store.js';
import { ENTRY_BYTES } from '../../../core/history/streams/state.js';
import { targetsOf } from '../../../core/message/erasure.js';
import { decodeMapHeaders, isMapEntry } from '../../../core/message/map-headers.js';
import { MARKS } from '../../../core/message/stream-marks.js';
import { ByteReader } from '../../records/bytes.js';
import { Chunk } from '../../records/chunk.js';
import type { HeadRecord } from '../../records/head-record.js';
import { isChunkKey } from '../../records/keys.js';
import { footprintOf } from '../../records/records.js';
import { Tally } from '../../records/totals.js';
import { type ChunkRun, ChunkRuns, chainOf } from './chunk-runs.js';
import type { FoundRecord } from './leveldb/newest-records.js';

/** The offsets of a stream's last marks and last data, or 0, and its size since its creation. */
export type StreamFacts = Record<keyof typeof MARKS | 'data' | 'bytes', number>;

export interface LogSurvey {
  /** The end of the log. It is beyond the head's if newer chunks continue the log. */
  readonly lastOffset: number;
  /** The offsets from the head's first offset to `lastOffset` that are neither in a chunk nor in a hole. */
  readonly missing: Ranges;
  /** The offsets whose chunks may have had a newer version. */
  readonly uncovered: Ranges;
  /** The last offsets of the chunks that are not part of the log, because they overlap it or do not continue it. */
  readonly strays: Ranges;
  /** True if the chunks have the number of entries and the size that the head records. */
  readonly matchesHead: boolean;
  /** The chunks and index records that the head accounts for. */
  readonly vouched: Pick<Tally, 'records' | 'checksum'>;
  readonly erasures: readonly Erasure[];
  readonly isMap: boolean;
  /** The last complete snapshot or clear of a map. */
  readonly snapshot: OffsetRange | null;
  readonly stream: Readonly<StreamFacts>;
}

/** Receives the records of one log in the order of their keys. It keeps no entries. */
export class LogSurveyor {
  private readonly chunks: ChunkRuns;
  private readonly erasures: (Erasure & { readonly chunk: number })[] = [];
  private readonly vouched = new Tally();
  private readonly stream: StreamFacts = { create: 0, close: 0, delete: 0, data: 0, bytes: 0 };
  private isMap = false;
  private snapshot: OffsetRange | null = null;
  private parts = { from: 0, count: 0 };
  /** The chunks that the head accounts for, and their offsets. The chunks precede the index, so it is set only once. */
  private stored: { readonly chunks: ChunkRun[]; readonly offsets: Ranges } | null = null;

  constructor(private readonly record: HeadRecord) {
    this.chunks = new ChunkRuns(record.head);
  }

  add({ key, value, isUncovered }: FoundRecord): void {
    const { checksum, length: bytes } = footprintOf(value);
    if (!isChunkKey(key)) {
      const offsets = new ByteReader(value).list((reader) => reader.number());
      const stored = this.storedChunks().offsets;
      if (offsets.some((offset) => rangeAt(stored, offset))) this.vouched.count(checksum, 1);
      return;
    }
    const chunk = new Chunk([key, value]);
    const to = chunk.from + chunk.length - 1;
    this.chunks.add({ from: chunk.from, to, firstEnd: to, chunks: 1, bytes, checksum, isUncovered });
    for (const [i, entry] of chunk.decode().entries()) this.noteEntry(entry, chunk.from + i, to);
  }

  finish(): LogSurvey {
    const { head, storedEntries, chunkBytes } = this.record;
    const stored = this.storedChunks();
    for (const { chunks, checksum } of stored.chunks) addToTally(this.vouched, { records: chunks, checksum });
    const missing = (chunks: readonly ChunkRun[], last: number): Ranges =>
      without(without(rangeOf(head.firstOffset, last), head.holes), joined(chunks));
    const later = chainOf(this.chunks.runs.filter(({ from }) => from > head.lastOffset));
    // A sweep removes the oldest chunks first, so a gap after the head's own messages is not the result of retention.
    const isWhole = head.firstOffset <= head.lastOffset && missing(stored.chunks, head.lastOffset).length === 0;
    const adopted = isWhole && later[0]?.from !== head.lastOffset + 1 ? [] : later;
    const chunks = stored.chunks.concat(adopted);
    const used = new Set(chunks);
    const strays = this.chunks.runs
      .filter((run) => run.to >= head.firstOffset && !used.has(run))
      .map(({ firstEnd, to }) => ({ from: firstEnd, to }));
    const lastOffset = adopted.at(-1)?.to ?? head.lastOffset;
    return {
      lastOffset,
      missing: missing(chunks, lastOffset),
      uncovered: joined(chunks.filter(({ isUncovered }) => isUncovered)),
      strays,
      matchesHead:
        stored.chunks.reduce((sum, { from, to }) => sum + to - from + 1, 0) === storedEntries &&
        stored.chunks.reduce((sum, { bytes }) => sum + bytes, 0) === chunkBytes,
      vouched: this.vouched,
      erasures: this.erasures.filter(({ chunk }) => !rangeAt(strays, chunk)).map(({ by, target }) => ({ by, target })),
      isMap: this.isMap,
      snapshot: this.snapshot,
      stream: this.stream,
    };
  }

  /** Returns the chunks with retained entries, and as many trimmed ones as the head counts. */
  private storedChunks(): NonNullable<LogSurveyor['stored']> {
    if (this.stored !== null) return this.stored;
    const { head, storedEntries } = this.record;
    const chain = chainOf(this.chunks.runs.filter(({ to }) => to <= head.lastOffset));
    let start = chain.length;
    for (let entries = 0; start > 0 && (entries < storedEntries || chain[start - 1].to >= head.firstOffset); start--)
      entries += chain[start - 1].to - chain[start - 1].from + 1;
    const chunks = chain.slice(start);
    this.stored = { chunks, offsets: joined(chunks) };
    return this.stored;
  }

  private noteEntry(entry: EntryRecord, offset: number, chunk: number): void {
    const { headers, data } = entry;
    const { stream } = this;
    if (headers === MARKS.create) stream.bytes = 0;
    if (data.length > 0) {
      stream.data = offset;
      stream.bytes += data.length + ENTRY_BYTES;
    }
    if (headers === '') return;
    if (headers === MARKS.create || headers === MARKS.close || headers === MARKS.delete) stream[headers] = offset;
    else for (const target of targetsOf(headers, offset)) this.erasures.push({ by: offset, target, chunk });
    if (isMapEntry(entry)) this.noteMapEntry(headers, offset);
  }

  private noteMapEntry(headers: string, offset: number): void {
    this.isMap = true;
    const mark = decodeMapHeaders(headers)?.mark;
    if (mark?.[0] === 'clear') this.snapshot = { from: offset, to: offset };
    if (mark?.[0] !== 'snapshot') return;
    const [, part, count] = mark;
    if (part === 0) this.parts = { from: offset, count: 0 };
    if (part === this.parts.count && offset === this.parts.from + part) this.parts.count++;
    if (part === count - 1 && this.parts.count === count) this.snapshot = { from: this.parts.from, to: offset };
  }
}

/** Joins ascending ranges that touch or overlap. */
export function joined(ranges: Ranges): Ranges {
  const result: { from: number; to: number }[] = [];
  for (const { from, to } of ranges) {
    const last = result.at(-1);
    if (last !== undefined && from <= last.to + 1) last.to = Math.max(last.to, to);
    else result.push({ from, to });
  }
  return result;
}

export function addToTally(tally: Tally, { records, checksum }: LogSurvey['vouched']): void {
  tally.records += records;
  tally.checksum = (tally.checksum + checksum) >>> 0;
}
