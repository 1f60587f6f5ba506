/**
 * Stores the entries of one channel, with contiguous offsets, oldest first. Entries are serialized into a chain of
 * blocks (block-allocator.ts), because small messages take about three times as much memory as objects.
 */

import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { targetsOf, withTombstones } from '../../message/erasure.js';
import { type BlockCursor, blockAt, movedTo } from './block-cursor.js';

/**
 * Identifies a publish for deduplication: the caller's idempotency key, or else the publishing process and its sequence
 * number.
 */
export interface DedupKey {
  readonly key: string;
  /** The instance ID of the publishing process, or 0 for entries that the leader writes itself. */
  readonly by: number;
  readonly seq: number;
}

/** Used for entries that the leader writes itself. */
export const NO_DEDUP_KEY: DedupKey = { key: '', by: 0, seq: 0 };

interface Content extends DedupKey {
  readonly binary: boolean;
  readonly data: Uint8Array;
  readonly headers: string;
}

/** A stored message. */
export interface Entry extends Content {
  readonly offset: number;
  /** The append time in milliseconds on this node's clock. */
  readonly at: number;
}

// An entry starts with its payload length and flags, and its timestamp. Next comes either the idempotency key, or the
// publisher (omitted if it is the log's `author`) and the sequence number. The payload is last.
const BINARY = 1;
const KEY = 2;
const OTHER = 4;
/** Flags an entry with headers. The headers come first, followed by the real `KEY` or `OTHER` flag. */
const HEADERS = KEY + OTHER;
const KINDS = 8;

/** The resolution of timestamps. They are rounded up, so that nothing expires early. */
const STEP_MS = 50;
/** `offsetIndex` holds the address of every entry whose offset is a multiple of this value. */
const INDEX_INTERVAL = 64;

const NO_DATA = new Uint8Array(0);

export class EntryLog {
  length = 0;
  private firstOffset = 0;
  /** `head` is the address at which the first entry starts, and `tail` the address at which the last one ends. */
  private head = 0;
  private tail = 0;
  /**
   * `baseTime` is the timestamp and `author` the publisher of the entry that started the log. Other entries are encoded
   * relative to them.
   */
  private baseTime = 0;
  private author = 0;
  /** Caches `firstAt`, which every publish reads. Null if it must be read again. */
  private oldestAt: number | null = null;
  /** The compressed size of the entries, or 0 if they are not compressed. */
  private compressed = 0;
  /** Indexes that are built on first use: entry addresses (see `INDEX_INTERVAL`) and offsets by deduplication key. */
  private offsetIndex: number[] | null = null;
  private dedupIndex: Map<string, number> | null = null;
  /** No entry after this offset erases others. `erasedBy` is built on first use, and maps a target to its first eraser. */
  lastErasure = 0;
  private erasedBy: Map<number, number> | null = null;

  constructor(private readonly cursor: BlockCursor) {}

  /** The memory used, in bytes. */
  get size(): number {
    return this.length === 0 ? 0 : this.cursor.blocks.sizeOf(blockAt(this.head), blockAt(this.tail));
  }
  /** The offset of the oldest entry, or undefined if the log is empty. */
  get first(): number | undefined {
    return this.length === 0 ? undefined : this.firstOffset;
  }
  /** The append time of the oldest entry, rounded up to `STEP_MS`. */
  get firstAt(): number {
    if (this.oldestAt === null) {
      const cursor = this.cursor.to(this.head);
      cursor.readNumber();
      this.oldestAt = this.baseTime + cursor.readNumber() * STEP_MS;
    }
    return this.oldestAt;
  }

  /** Appends an entry. Unless the log is empty, `offset` must follow the last offset. */
  push(offset: number, { key, by, seq, binary, data, headers }: Content, at: number): void {
    const { cursor } = this;
    this.expand();
    if (this.length === 0) {
      this.firstOffset = offset;
      this.baseTime = Math.ceil(at);
      this.author = by;
      this.oldestAt = this.baseTime;
      this.head = cursor.begin().address;
    } else cursor.to(this.tail).makeRoom();
    if (this.offsetIndex !== null && offset % INDEX_INTERVAL === 0) this.offsetIndex.push(cursor.address);
    const keyKind = key !== '' ? KEY : by === this.author ? 0 : OTHER;
    cursor.writeNumber(data.length * KINDS + (headers === '' ? keyKind : HEADERS) + (binary ? BINARY : 0));
    cursor.writeNumber(Math.max(0, Math.ceil((at - this.baseTime) / STEP_MS)));
    if (headers !== '') {
      cursor.writeText(headers);
      cursor.writeNumber(keyKind);
    }
    if (keyKind === KEY) cursor.writeText(key);
    else {
      if (keyKind === OTHER) cursor.writeNumber(by);
      cursor.writeNumber(seq);
    }
    cursor.writeBytes(data);
    this.tail = cursor.address;
    this.length++;
    this.dedupIndex?.set(nameOf({ key, by, seq }), offset);
    if (headers !== '') this.noteTargets(headers, offset);
  }

  private noteTargets(headers: string, offset: number): void {
    for (const target of targetsOf(headers, offset)) {
      this.lastErasure = offset;
      if (target >= this.firstOffset && !this.erasedBy?.has(target)) this.erasedBy?.set(target, offset);
    }
  }

  /** An erased entry stays in memory until it is trimmed, which happens before the entry that erased it is. */
  withoutErased(entries: readonly Entry[], committed: number): readonly Entry[] {
    if (entries.length === 0 || entries[0].offset >= this.lastErasure) return entries;
    if (this.erasedBy === null) {
      this.erasedBy = new Map();
      for (const { headers, offset } of this.entriesWithoutData()) this.noteTargets(headers, offset);
    }
    const { erasedBy } = this;
    return withTombstones(entries, entries[0].offset, (offset) => (erasedBy.get(offset) ?? Infinity) <= committed);
  }

  /** Returns at most `limit` entries starting at `offset`. Reading stops once their payloads exceed `maxBytes`. */
  from(offset: number, limit = Number.POSITIVE_INFINITY, maxBytes = Number.POSITIVE_INFINITY): Entry[] {
    const entries: Entry[] = [];
    const start = Math.max(offset, this.firstOffset);
    const count = Math.min(limit, this.firstOffset + this.length - start);
    if (count <= 0) return entries;
    this.expand();
    this.cursor.to(this.addressOf(start));
    for (let i = 0, bytes = 0; i < count && bytes <= maxBytes; i++) {
      const entry = this.read(start + i, true);
      entries.push(entry);
      bytes += entry.data.length;
    }
    return entries;
  }

  /** Returns the offset of the entry with that deduplication key. */
  find(dedupKey: DedupKey): number | undefined {
    if (this.dedupIndex === null) {
      this.dedupIndex = new Map();
      for (const entry of this.entriesWithoutData()) this.dedupIndex.set(nameOf(entry), entry.offset);
    }
    return this.dedupIndex.get(nameOf(dedupKey));
  }

  /** Returns the highest sequence number of each process that published without an idempotency key. */
  lastSeqByPublisher(): Map<number, number> {
    const last = new Map<number, number>();
    for (const { key, by, seq } of this.entriesWithoutData())
      if (key === '') last.set(by, Math.max(last.get(by) ?? 0, seq));
    return last;
  }

  /** Returns all entries without their payloads. */
  entriesWithoutData(): Entry[] {
    if (this.length === 0) return [];
    this.expand();
    this.cursor.to(this.head);
    return Array.from({ length: this.length }, (_, i) => this.read(this.firstOffset + i, false));
  }

  /** Removes the oldest entry. */
  shift(): void {
    if (this.length === 1) return this.clear();
    this.expand();
    this.cursor.to(this.head);
    if (this.dedupIndex === null) this.skip();
    else {
      const name = nameOf(this.read(this.firstOffset, false));
      if (this.dedupIndex.get(name) === this.firstOffset) this.dedupIndex.delete(name);
    }
    if (this.firstOffset % INDEX_INTERVAL === 0) this.offsetIndex?.shift();
    this.erasedBy?.delete(this.firstOffset);
    this.firstOffset++;
    this.oldestAt = null;
    this.length--;
    const before = blockAt(this.head);
    this.head = this.cursor.settle().address;
    this.cursor.blocks.free(before, blockAt(this.head));
  }

  /** Removes all entries after `offset`. */
  truncate(offset: number): void {
    const left = offset - this.firstOffset + 1;
    if (left >= this.length) return;
    if (left <= 0) return this.clear();
    this.expand();
    this.cursor.to(this.addressOf(offset));
    this.skip();
    this.endAt(this.cursor.address);
    this.length = left;
    this.dropIndexes();
  }

  /** Frees the blocks after the given address. */
  private endAt(address: number): void {
    const last = blockAt(this.tail);
    if (blockAt(address) !== last) {
      this.cursor.blocks.free(this.cursor.blocks.after(blockAt(address)), last);
      this.cursor.blocks.release(last);
    }
    this.tail = address;
  }

  /** Frees the indexes, which are rebuilt on demand. */
  dropIndexes(): void {
    this.dedupIndex = null;
    this.erasedBy = null;
    this.offsetIndex = null;
  }

  clear(): void {
    if (this.length > 0) {
      this.endAt(this.head);
      this.cursor.blocks.release(blockAt(this.head));
    }
    this.length = 0;
    this.compressed = 0;
    this.lastErasure = 0;
    this.dropIndexes();
  }

  /** Moves the entries out of the blocks at or after `end`, so that the allocator can release their pages. */
  compact(end: number): void {
    if (this.length === 0) return;
    const [first, last] = this.cursor.blocks.compact(blockAt(this.head), blockAt(this.tail), end);
    this.head = movedTo(this.head, first);
    this.tail = movedTo(this.tail, last);
    this.offsetIndex = null;
  }

  // ── compression ──

  get isCompressed(): boolean {
    return this.compressed > 0;
  }

  /** Compresses the entries until they are next accessed. Returns the number of input bytes processed. */
  compress(): number {
    if (this.length === 0 || this.isCompressed || this.size > MAX_COMPRESSED) return 0;
    this.oldestAt = this.firstAt;
    const bytes = this.cursor.to(this.head).readTo(this.tail);
    const deflated = compress(bytes);
    if (deflated !== null) {
      this.dropIndexes();
      this.replace(deflated);
      this.compressed = deflated.length;
    }
    return bytes.length;
  }

  private expand(): void {
    if (!this.isCompressed) return;
    this.replace(decompress(this.cursor.to(this.head).readBytes(this.compressed)));
    this.compressed = 0;
  }

  private replace(bytes: Uint8Array): void {
    const { cursor } = this;
    this.endAt(this.head);
    cursor.blocks.release(blockAt(this.head));
    this.head = cursor.begin().address;
    cursor.writeBytes(bytes);
    this.tail = cursor.address;
  }

  // ── packing (memory/idle-logs.ts) ──

  /** Returns a cursor after the last entry, where the caller can store bytes until `open` is called. */
  end(): BlockCursor {
    if (this.length === 0) return this.cursor.begin();
    this.oldestAt = this.firstAt;
    return this.cursor.to(this.tail).makeRoom();
  }

  /**
   * Serializes the log's metadata at the cursor. The entries then belong to the serialized log, and this object is
   * empty.
   */
  save(cursor: BlockCursor): void {
    if (this.length === 0) return;
    cursor.writeNumber(this.firstOffset);
    cursor.writeNumber(this.head);
    cursor.writeSigned(this.baseTime);
    cursor.writeNumber(this.author);
    cursor.writeNumber((this.oldestAt! - this.baseTime) / STEP_MS);
    cursor.writeNumber(this.compressed);
    cursor.writeNumber(this.lastErasure);
    this.length = 0;
    this.dropIndexes();
  }

  /** Restores a log of `length` entries from the metadata that `save` wrote. */
  load(cursor: BlockCursor, length: number): void {
    this.length = length;
    if (length === 0) return;
    this.firstOffset = cursor.readNumber();
    this.head = cursor.readNumber();
    this.baseTime = cursor.readSigned();
    this.author = cursor.readNumber();
    this.oldestAt = this.baseTime + cursor.readNumber() * STEP_MS;
    this.compressed = cursor.readNumber();
    this.lastErasure = cursor.readNumber();
  }

  /** Frees the bytes stored after the entries, from the given address up to the cursor. */
  open(address: number): void {
    this.tail = this.cursor.address;
    this.endAt(address);
    if (this.length === 0) this.cursor.blocks.release(blockAt(address));
  }

  // ── addresses ──

  private addressOf(offset: number): number {
    if (offset - this.firstOffset < INDEX_INTERVAL) return this.addressAfter(this.head, offset - this.firstOffset);
    const first = Math.ceil(this.firstOffset / INDEX_INTERVAL);
    this.offsetIndex ??= this.buildOffsetIndex(first);
    const nearest = Math.floor(offset / INDEX_INTERVAL);
    return this.addressAfter(this.offsetIndex[nearest - first], offset - nearest * INDEX_INTERVAL);
  }

  private buildOffsetIndex(first: number): number[] {
    const addresses: number[] = [];
    let address = this.addressAfter(this.head, first * INDEX_INTERVAL - this.firstOffset);
    const end = this.firstOffset + this.length;
    for (let offset = first * INDEX_INTERVAL; offset < end; offset += INDEX_INTERVAL) {
      addresses.push(address);
      if (offset + INDEX_INTERVAL < end) address = this.addressAfter(address, INDEX_INTERVAL);
    }
    return addresses;
  }

  /** Returns the address of the entry that is `count` entries after the given address. */
  private addressAfter(address: number, count: number): number {
    this.cursor.to(address);
    for (let left = count; left > 0; left--) this.skip();
    return this.cursor.settle().address;
  }

  // ── decoding the entry at the cursor ──

  private read(offset: number, withData: boolean): Entry {
    const { cursor } = this;
    const flags = cursor.readNumber();
    const at = this.baseTime + cursor.readNumber() * STEP_MS;
    const hasHeaders = (flags & HEADERS) === HEADERS;
    const headers = hasHeaders ? cursor.readText() : '';
    const keyKind = hasHeaders ? cursor.readNumber() : flags & HEADERS;
    const key = keyKind === KEY ? cursor.readText() : '';
    const by = keyKind === KEY ? 0 : keyKind === OTHER ? cursor.readNumber() : this.author;
    const seq = keyKind === KEY ? 0 : cursor.readNumber();
    const length = Math.floor(flags / KINDS);
    const data = withData ? cursor.readBytes(length) : NO_DATA;
    if (!withData) cursor.skip(length);
    return { offset, key, by, seq, binary: (flags & BINARY) !== 0, data, at, headers };
  }

  private skip(): void {
    const { cursor } = this;
    const flags = cursor.readNumber();
    cursor.readNumber();
    let keyKind = flags & HEADERS;
    if (keyKind === HEADERS) {
      cursor.skip(cursor.readNumber());
      keyKind = cursor.readNumber();
    }
    if (keyKind === KEY) cursor.skip(cursor.readNumber());
    else {
      if (keyKind === OTHER) cursor.readNumber();
      cursor.readNumber();
    }
    cursor.skip(Math.floor(flags / KINDS));
  }
}

function nameOf({ key, by, seq }: DedupKey): string {
  return key === '' ? `${by} ${seq}` : `k${key}`;
}

/**
 * Messages on one channel are similar, so a log usually compresses to half its size or less. Compression blocks the
 * event loop, so log-store.ts applies it only to idle logs and at a limited rate.
 */

/** Larger logs are not compressed, because that would block the event loop for milliseconds. */
export const MAX_COMPRESSED = 65_536;
/** Messages resemble their immediate predecessors, so a 4 KiB window compresses nearly as well as a 32 KiB one. */
const OPTIONS = { windowBits: 12, memLevel: 5 };

/** Returns null if compression saves less than 12.5%. */
function compress(bytes: Uint8Array): Uint8Array | null {
  const deflated = deflateRawSync(bytes, OPTIONS);
  return deflated.length < (bytes.length * 7) / 8 ? deflated : null;
}

const decompress = (deflated: Uint8Array): Uint8Array => inflateRawSync(deflated, OPTIONS);
