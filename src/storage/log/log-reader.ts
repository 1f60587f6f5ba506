/** Reads entries and heads. An entry that a head lists and no chunk holds is damage, never a shorter result. */
import type {
  ChannelSummary,
  EntryRecord,
  Head,
  ListOptions,
  OffsetRange,
} from '../../core/history/durable/model/store.js';
import type { Database } from '../files/database.js';
import { StoreDamage } from '../files/errors.js';
import { readSharedAttachments } from '../records/attachments.js';
import { Chunk } from '../records/chunk.js';
import { completeHead } from '../records/epochs.js';
import { decodeHead, type HeadRecord, retainedBytes } from '../records/head-record.js';
import { channelOf, chunkKey, chunksFrom, headKey, lastOffsetOf, rangeOf } from '../records/keys.js';
import { getRecord, PAGE, readPage, Scan, type Snapshot } from '../records/records.js';
import { ReadQueue } from './read-queue.js';

/** An unfinished read. A truncation lowers `to`, so that a read that is still queued does not return the entries of a later batch. */
interface WaitingRead {
  readonly channel: string;
  to: number;
}

/** Consecutive retained offsets of a channel. The snapshot ensures that its head and its chunks are those of the same batch. */
interface Run {
  readonly record: HeadRecord;
  readonly range: OffsetRange;
  readonly snapshot: Snapshot;
}

const TYPICAL_RECORD_BYTES = 256;
/** A synchronous read blocks the node if its data is not cached, so it is limited to a few blocks of the database. */
const MAX_LOOKUP_ENTRIES = 16;
const MAX_LOOKUP_BYTES = 16_384;

export class LogReader {
  readonly queue = new ReadQueue();
  private readonly waiting = new Set<WaitingRead>();

  constructor(private readonly database: Database) {}

  /** Implements `Store.read`. */
  async read(channel: string, { from, to }: OffsetRange, maxBytes: number): Promise<EntryRecord[]> {
    const request = { channel, to };
    this.waiting.add(request);
    try {
      if (to - from < MAX_LOOKUP_ENTRIES) {
        const found = await this.withRun(channel, { from, to }, (run) => this.lookUp(run, maxBytes));
        if (found !== null) return found;
      }
      return await this.queue.run(() =>
        this.withRun(channel, { from, to: request.to }, ({ record, range, snapshot }) =>
          this.readRun(channel, record.logId, range, maxBytes, snapshot),
        ),
      );
    } finally {
      this.waiting.delete(request);
    }
  }

  /** Calls `read` with the consecutive retained offsets at the start of a range, unless there are none. */
  private async withRun<Result>(
    channel: string,
    { from, to }: OffsetRange,
    read: (run: Run) => Result | Promise<Result>,
  ): Promise<Result | []> {
    const snapshot = this.database.snapshot();
    try {
      const value = getRecord(this.database, headKey(channel), snapshot);
      if (value === undefined) return [];
      const record = decodeHead(value);
      const range = { from, to: Math.min(to, endOfRun(record.head, from)) };
      return range.to < from ? [] : await read({ record, range, snapshot });
    } finally {
      await snapshot.close();
    }
  }

  /**
   * Reads a few small entries synchronously. A scan takes several iterations of the event loop, so a busy node could serve
   * only a few returning clients per second. A chunk's key has its last offset, so the lookups run backward. Returns null if
   * the run needs a scan.
   */
  private lookUp({ record, range: { from, to }, snapshot }: Run, maxBytes: number): EntryRecord[] | null {
    let room = Math.min(maxBytes, MAX_LOOKUP_BYTES);
    if (((to - from + 1) * record.chunkBytes) / record.storedEntries > room) return null;
    const found: EntryRecord[] = [];
    while (found.length <= to - from) {
      const key = chunkKey(record.logId, to - found.length);
      const value = getRecord(this.database, key, snapshot);
      if (value === undefined || value.length > room) return null;
      room -= value.length;
      const chunk = new Chunk([key, value]);
      found.unshift(...chunk.decode().slice(Math.max(0, from - chunk.from)));
    }
    return found;
  }

  noteTruncation(channel: string, after: number): void {
    for (const read of this.waiting) if (read.channel === channel) read.to = Math.min(read.to, after);
  }

  /** Implements `Store.list`. */
  list(after: string, limit: number, options?: ListOptions): Promise<ChannelSummary[]> {
    return this.queue.run(async () => {
      const snapshot = this.database.snapshot();
      const summaries = await this.listHeads(after, limit, snapshot).finally(() => snapshot.close());
      if (!options?.attachments || summaries.length === 0) return summaries;
      const shared = await readSharedAttachments(this.database, after, summaries.at(-1)!.channel);
      return summaries.map(({ channel, head, bytes }) => ({ channel, head, bytes, attachments: shared.get(channel) }));
    });
  }

  private async listHeads(after: string, limit: number, snapshot: Snapshot): Promise<ChannelSummary[]> {
    const { database } = this;
    const summaries: ChannelSummary[] = [];
    const limits = { ...PAGE, records: Math.min(limit, PAGE.records) };
    for await (const page of new Scan(database, { ...rangeOf('head', headKey(after)), snapshot }, limits)) {
      for (const [key, value] of page.slice(0, limit - summaries.length)) {
        const channel = channelOf(key);
        const record = decodeHead(value);
        const head = completeHead(database, channel, record, snapshot);
        summaries.push({ channel, head, bytes: retainedBytes(record) });
      }
      if (summaries.length >= limit) break;
    }
    return summaries;
  }

  /** Yields the retained entries in a range, in pages. The log must not change meanwhile. */
  async *retained(
    channel: string,
    { head, logId }: HeadRecord,
    range: OffsetRange,
  ): AsyncIterable<{ from: number; entries: EntryRecord[] }> {
    const last = Math.min(range.to, head.lastOffset);
    for (let from = Math.max(range.from, head.firstOffset); from <= last; ) {
      const hole = head.holes.find((one) => one.from <= from && from <= one.to);
      if (hole !== undefined) from = hole.to + 1;
      else {
        const run = { from, to: Math.min(last, endOfRun(head, from)) };
        const entries = await this.queue.run(() => this.readRun(channel, logId, run, PAGE.bytes));
        yield { from, entries };
        from += entries.length;
      }
    }
  }

  /** Returns the chunk with this offset, if there is one. On a quiet channel, each entry is the last of its chunk. */
  async chunkAt(logId: number, offset: number): Promise<Chunk | undefined> {
    const key = chunkKey(logId, offset);
    const value = getRecord(this.database, key);
    if (value !== undefined) return new Chunk([key, value]);
    const [record] = await this.queue.run(() =>
      readPage(this.database, chunksFrom(logId, offset), { ...PAGE, records: 1 }),
    );
    const chunk = record && new Chunk(record);
    return chunk?.from <= offset ? chunk : undefined;
  }

  /** Yields pages of chunks, from the first that ends in or after a range to the first that reaches its end. */
  async *chunks(logId: number, { from, to }: OffsetRange): AsyncIterable<Chunk[]> {
    // A sweep often needs only one or two chunks, so the pages start small.
    for (let next = from, records = 4; next <= to; records = Math.min(8 * records, PAGE.records)) {
      const page = await this.queue.run(() => readPage(this.database, chunksFrom(logId, next), { ...PAGE, records }));
      if (page.length === 0) return;
      const last = page.findIndex(([key]) => lastOffsetOf(key) >= to);
      yield (last < 0 ? page : page.slice(0, last + 1)).map((record) => new Chunk(record));
      next = lastOffsetOf(page[page.length - 1][0]) + 1;
    }
  }

  /** Reads entries that must all exist, until their payloads exceed `maxBytes`. */
  private async readRun(
    channel: string,
    logId: number,
    { from, to }: OffsetRange,
    maxBytes: number,
    snapshot?: Snapshot,
  ): Promise<EntryRecord[]> {
    const found: EntryRecord[] = [];
    let bytes = 0;
    // classic-level reserves memory for every record that a page may have, so a small page must not allow thousands.
    const records = Math.min(to - from + 1, Math.ceil(maxBytes / TYPICAL_RECORD_BYTES) + 1, PAGE.records);
    const limits = { records, bytes: Math.min(maxBytes, PAGE.bytes) };
    for await (const page of new Scan(this.database, { ...chunksFrom(logId, from), snapshot }, limits)) {
      for (const record of page) {
        const chunk = new Chunk(record);
        if (chunk.from > from + found.length) throw missingEntry(channel, from + found.length);
        const entries = chunk.decode();
        for (let i = from + found.length - chunk.from; i < entries.length; i++) {
          found.push(entries[i]);
          bytes += entries[i].data.length;
          if (bytes > maxBytes || from + found.length > to) return found;
        }
      }
    }
    throw missingEntry(channel, from + found.length);
  }
}

const missingEntry = (channel: string, offset: number): StoreDamage =>
  new StoreDamage(`the entry at offset ${offset} of ${JSON.stringify(channel)} is missing`);

/** Returns the last of the consecutive retained offsets that begin at `from`. It precedes `from` if there are none. */
function endOfRun({ firstOffset, lastOffset, holes }: Head, from: number): number {
  if (from < firstOffset) return from - 1;
  return (holes.find(({ to }) => to >= from)?.from ?? lastOffset + 1) - 1;
}
