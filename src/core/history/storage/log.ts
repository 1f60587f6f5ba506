/**
 * The entries of one channel that a node keeps: offsets without a hole, oldest first. They are bytes in a chain of blocks (storage/block-allocator.ts):
 * as objects, a hundred thousand channels with ten small messages each would take three times their bytes.
 */

import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { type BlockCursor, blockAt } from './block-cursor.js';

/** Who published an entry: the key that the caller gave, or else the publishing process and its own number. */
export interface DedupKey {
  readonly key: string;
  /** Boot of the process; 0 for what a sequencer wrote of its own accord. */
  readonly by: number;
  readonly seq: number;
}

/** Of an entry that nobody published. */
export const NO_DEDUP_KEY: DedupKey = { key: '', by: 0, seq: 0 };

interface Content extends DedupKey {
  readonly binary: boolean;
  readonly data: Uint8Array;
  readonly headers: string;
}

/** One message that was published on a channel with history. */
export interface Entry extends Content {
  readonly offset: number;
  /** When it was appended, ms on this node's clock. */
  readonly at: number;
}

// An entry begins with its payload's length and what it is, and when it came. Then there is its key, or else who published it (unless that
// is the log's author) and that one's number. The payload is the rest.
const BINARY = 1;
const KEY = 2;
const OTHER = 4;
/** It has headers: they come first, and with them which of the other two it is. */
const HEADERS = KEY + OTHER;
const KINDS = 8;

/** Times are kept in steps of so many ms. */
const STEP_MS = 50;
/** Of the entries with every so manieth offset it is remembered where they begin. */
const INDEX_INTERVAL = 64;

const NOTHING = new Uint8Array(0);

export class EntryLog {
  length = 0;
  private firstOffset = 0;
  /** Places where the first entry begins, and where the last one ends. */
  private head = 0;
  private tail = 0;
  /** Time of the first entry that came when there was none, from which all others are told, and who published it. */
  private began = 0;
  private author = 0;
  /** `firstAt`; null: it is to be read again. Each publish asks for it. */
  private oldestAt: number | null = null;
  /** Length of the piece that its entries were compressed into; 0: they are as they were written. */
  private compressed = 0;
  /** Where entries begin (LANDMARKS), and offsets by mark: made when one is first asked for. */
  private landmarks: number[] | null = null;
  private marks: Map<string, number> | null = null;

  constructor(private readonly cursor: BlockCursor) {}

  /** Bytes that it takes. */
  get size(): number {
    return this.length === 0 ? 0 : this.cursor.blocks.sizeOf(blockAt(this.head), blockAt(this.tail));
  }
  /** Offset of the oldest entry; undefined when there is none. */
  get first(): number | undefined {
    return this.length === 0 ? undefined : this.firstOffset;
  }
  /** When the oldest entry was appended, to `STEP_MS`. */
  get firstAt(): number {
    if (this.oldestAt === null) {
      const cursor = this.cursor.to(this.head);
      cursor.readNumber();
      this.oldestAt = this.began + cursor.readNumber() * STEP_MS;
    }
    return this.oldestAt;
  }

  /** `offset`: the one after the last, or any where there is none. */
  push(offset: number, { key, by, seq, binary, data, headers }: Content, at: number): void {
    const { cursor } = this;
    this.expand();
    if (this.length === 0) {
      this.firstOffset = offset;
      this.began = Math.round(at);
      this.author = by;
      this.oldestAt = this.began;
      this.head = cursor.begin().place;
    } else cursor.to(this.tail).makeRoom();
    if (this.landmarks !== null && offset % INDEX_INTERVAL === 0) this.landmarks.push(cursor.place);
    const who = key !== '' ? KEY : by === this.author ? 0 : OTHER;
    cursor.writeNumber(data.length * KINDS + (headers === '' ? who : HEADERS) + (binary ? BINARY : 0));
    cursor.writeNumber(Math.max(0, Math.round((at - this.began) / STEP_MS)));
    if (headers !== '') {
      cursor.writeText(headers);
      cursor.writeNumber(who);
    }
    if (who === KEY) cursor.writeText(key);
    else {
      if (who === OTHER) cursor.writeNumber(by);
      cursor.writeNumber(seq);
    }
    cursor.writeBytes(data);
    this.tail = cursor.place;
    this.length++;
    this.marks?.set(nameOf({ key, by, seq }), offset);
  }

  /** Returns at most `limit` entries starting at `offset`. Reading stops once their payloads exceed `maxBytes`. */
  from(offset: number, limit = Number.POSITIVE_INFINITY, maxBytes = Number.POSITIVE_INFINITY): Entry[] {
    const entries: Entry[] = [];
    const start = Math.max(offset, this.firstOffset);
    const count = Math.min(limit, this.firstOffset + this.length - start);
    if (count <= 0) return entries;
    this.expand();
    this.cursor.to(this.placeOf(start));
    for (let i = 0, bytes = 0; i < count && bytes <= maxBytes; i++) {
      const entry = this.read(start + i, true);
      entries.push(entry);
      bytes += entry.data.length;
    }
    return entries;
  }

  /** Offset of the entry that was published under that mark. */
  find(mark: DedupKey): number | undefined {
    if (this.marks === null) {
      this.marks = new Map();
      for (const entry of this.heads()) this.marks.set(nameOf(entry), entry.offset);
    }
    return this.marks.get(nameOf(mark));
  }

  /** The highest number of each process that has published without a key. */
  lastOfEach(): Map<number, number> {
    const last = new Map<number, number>();
    for (const { key, by, seq } of this.heads()) if (key === '') last.set(by, Math.max(last.get(by) ?? 0, seq));
    return last;
  }

  /** All entries, without their payloads. */
  private heads(): Entry[] {
    if (this.length === 0) return [];
    this.expand();
    this.cursor.to(this.head);
    return Array.from({ length: this.length }, (_, i) => this.read(this.firstOffset + i, false));
  }

  /** Takes the oldest away. */
  shift(): void {
    if (this.length === 1) return this.clear();
    this.expand();
    this.cursor.to(this.head);
    if (this.marks === null) this.skip();
    else {
      const name = nameOf(this.read(this.firstOffset, false));
      if (this.marks.get(name) === this.firstOffset) this.marks.delete(name);
    }
    if (this.firstOffset % INDEX_INTERVAL === 0) this.landmarks?.shift();
    this.firstOffset++;
    this.oldestAt = null;
    this.length--;
    const before = blockAt(this.head);
    this.head = this.cursor.settle().place;
    this.cursor.blocks.free(before, blockAt(this.head));
  }

  /** Takes all after that offset away. */
  cut(offset: number): void {
    const left = offset - this.firstOffset + 1;
    if (left >= this.length) return;
    if (left <= 0) return this.clear();
    this.expand();
    this.cursor.to(this.placeOf(offset));
    this.skip();
    this.endAt(this.cursor.place);
    this.length = left;
    this.rest();
  }

  /** What is behind that place goes. */
  private endAt(place: number): void {
    const last = blockAt(this.tail);
    if (blockAt(place) !== last) {
      this.cursor.blocks.free(this.cursor.blocks.after(blockAt(place)), last);
      this.cursor.blocks.give(last);
    }
    this.tail = place;
  }

  /** Nobody has published for a while: what is there only to find things faster goes. */
  rest(): void {
    this.marks = null;
    this.landmarks = null;
  }

  clear(): void {
    if (this.length > 0) {
      this.endAt(this.head);
      this.cursor.blocks.give(blockAt(this.head));
    }
    this.length = 0;
    this.compressed = 0;
    this.rest();
  }

  // ── compressed, until somebody asks for an entry ──

  get isCompressed(): boolean {
    return this.compressed > 0;
  }

  /** Returns how many bytes it has tried to compress. */
  compress(): number {
    if (this.length === 0 || this.isCompressed || this.size > MAX_COMPRESSED) return 0;
    this.oldestAt = this.firstAt;
    const bytes = this.cursor.to(this.head).readTo(this.tail);
    const piece = compress(bytes);
    if (piece !== null) {
      this.rest();
      this.replace(piece);
      this.compressed = piece.length;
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
    cursor.blocks.give(blockAt(this.head));
    this.head = cursor.begin().place;
    cursor.writeBytes(bytes);
    this.tail = cursor.place;
  }

  // ── asleep (storage/idle-streams.ts) ──

  /** Behind its entries, where bytes may be written until it is open again. */
  end(): BlockCursor {
    if (this.length === 0) return this.cursor.begin();
    this.oldestAt = this.firstAt;
    return this.cursor.to(this.tail).makeRoom();
  }

  /** Writes what it knows there; from then on that is the log. */
  save(cursor: BlockCursor): void {
    if (this.length === 0) return;
    cursor.writeNumber(this.firstOffset);
    cursor.writeNumber(this.head);
    cursor.writeSigned(this.began);
    cursor.writeNumber(this.author);
    cursor.writeNumber((this.oldestAt! - this.began) / STEP_MS);
    cursor.writeNumber(this.compressed);
    this.length = 0;
    this.rest();
  }

  /** Becomes the log of so many entries that was saved there. */
  load(cursor: BlockCursor, length: number): void {
    this.length = length;
    if (length === 0) return;
    this.firstOffset = cursor.readNumber();
    this.head = cursor.readNumber();
    this.began = cursor.readSigned();
    this.author = cursor.readNumber();
    this.oldestAt = this.began + cursor.readNumber() * STEP_MS;
    this.compressed = cursor.readNumber();
  }

  /** The bytes behind its entries go, from `place` to where the cursor is. */
  open(place: number): void {
    this.tail = this.cursor.place;
    this.endAt(place);
    if (this.length === 0) this.cursor.blocks.give(blockAt(place));
  }

  // ── places ──

  private placeOf(offset: number): number {
    if (offset - this.firstOffset < INDEX_INTERVAL) return this.placeAfter(this.head, offset - this.firstOffset);
    const first = Math.ceil(this.firstOffset / INDEX_INTERVAL);
    this.landmarks ??= this.findLandmarks(first);
    const nearest = Math.floor(offset / INDEX_INTERVAL);
    return this.placeAfter(this.landmarks[nearest - first], offset - nearest * INDEX_INTERVAL);
  }

  private findLandmarks(first: number): number[] {
    const places: number[] = [];
    let place = this.placeAfter(this.head, first * INDEX_INTERVAL - this.firstOffset);
    const end = this.firstOffset + this.length;
    for (let offset = first * INDEX_INTERVAL; offset < end; offset += INDEX_INTERVAL) {
      places.push(place);
      if (offset + INDEX_INTERVAL < end) place = this.placeAfter(place, INDEX_INTERVAL);
    }
    return places;
  }

  /** Where the entry begins that comes so many after the one that begins there. */
  private placeAfter(place: number, count: number): number {
    this.cursor.to(place);
    for (let left = count; left > 0; left--) this.skip();
    return this.cursor.settle().place;
  }

  // ── one entry, at the cursor ──

  private read(offset: number, withData: boolean): Entry {
    const { cursor } = this;
    const what = cursor.readNumber();
    const at = this.began + cursor.readNumber() * STEP_MS;
    const hasHeaders = (what & HEADERS) === HEADERS;
    const headers = hasHeaders ? cursor.readText() : '';
    const who = hasHeaders ? cursor.readNumber() : what & HEADERS;
    const key = who === KEY ? cursor.readText() : '';
    const by = who === KEY ? 0 : who === OTHER ? cursor.readNumber() : this.author;
    const seq = who === KEY ? 0 : cursor.readNumber();
    const length = Math.floor(what / KINDS);
    const data = withData ? cursor.readBytes(length) : NOTHING;
    if (!withData) cursor.skip(length);
    return { offset, key, by, seq, binary: (what & BINARY) !== 0, data, at, headers };
  }

  private skip(): void {
    const { cursor } = this;
    const what = cursor.readNumber();
    cursor.readNumber();
    let who = what & HEADERS;
    if (who === HEADERS) {
      cursor.skip(cursor.readNumber());
      who = cursor.readNumber();
    }
    if (who === KEY) cursor.skip(cursor.readNumber());
    else {
      if (who === OTHER) cursor.readNumber();
      cursor.readNumber();
    }
    cursor.skip(Math.floor(what / KINDS));
  }
}

function nameOf({ key, by, seq }: DedupKey): string {
  return key === '' ? `${by} ${seq}` : `k${key}`;
}

/**
 * The entries of a channel that nobody uses, as one compressed piece: what is sent on a channel is much alike, and takes half of its bytes
 * or less. Both ways take tens of microseconds, which is why only what has slept for long is compressed, and so much at a time (storage/stream-store.ts).
 */

/** More would hold up everything else for milliseconds. */
const MAX_COMPRESSED = 65_536;
/** Messages are like those just before them: a window of 4 KB finds nearly as much as one of 32. */
const OPTIONS = { windowBits: 12, memLevel: 5 };

/** Null where it would save less than an eighth. */
function compress(bytes: Uint8Array): Uint8Array | null {
  const piece = deflateRawSync(bytes, OPTIONS);
  return piece.length < (bytes.length * 7) / 8 ? piece : null;
}

const decompress = (piece: Uint8Array): Uint8Array => inflateRawSync(piece, OPTIONS);
