/**
 * A fixed-size table of recent records outside the V8 heap. The hash of a record's key selects a ring of slots, in which the
 * record overwrites the oldest one, so a busy key displaces few others.
 *
 * A slot holds the record's time, the fingerprint of its key, and then fields that are read in the order of writing.
 */
import { randomInt } from 'node:crypto';
import { ELLIPSIS, withoutTokens } from '../client-text.js';

const RING_SLOTS = 16;
/** Memory is allocated in blocks of this many rings on first use, so a node with few users and channels needs little. */
const BLOCK_RINGS = 16;
const BLOCK_SLOTS = BLOCK_RINGS * RING_SLOTS;
const ELLIPSIS_BYTES = Buffer.byteLength(ELLIPSIS);
const MAX_TEXT_BYTES = 255;

/** Keeps a client from choosing a name with the fingerprint of another. It does not affect the choice of the ring. */
const SEED = randomInt(2 ** 30);

/** Returns a 53-bit hash, which identifies a name even if the record has only its beginning. */
export function fingerprint(name: string): number {
  let ring = 0;
  let check = SEED;
  for (let i = 0; i < name.length; i++) {
    const code = name.charCodeAt(i);
    ring = Math.imul(ring ^ code, 0x9e3779b1);
    ring ^= ring >>> 15;
    check = Math.imul(check ^ code, 0x85ebca6b);
    check ^= check >>> 13;
  }
  return (ring >>> 11) * 2 ** 32 + (check >>> 0);
}

/** A block of slots, with a position at which it reads or writes the next field. */
export class RecordBlock {
  private readonly bytes: Buffer;
  private readonly view: DataView;
  private offset = 0;
  private end = 0;

  constructor(private readonly slotBytes: number) {
    this.bytes = Buffer.alloc(BLOCK_SLOTS * slotBytes);
    this.view = new DataView(this.bytes.buffer);
  }

  seek(slot: number): this {
    this.offset = slot * this.slotBytes;
    this.end = this.offset + this.slotBytes;
    return this;
  }

  /** Clears the rest of the slot, which may hold a part of an older record. */
  clearRest(): void {
    const { bytes, view, end } = this;
    let at = this.offset;
    // Buffer.fill costs more than these loops for so few bytes.
    for (; at & 7; at++) bytes[at] = 0;
    for (; at < end; at += 8) view.setFloat64(at, 0, true);
  }

  writeNumber(value: number): this {
    this.view.setFloat64(this.offset, value, true);
    this.offset += 8;
    return this;
  }

  readNumber(): number {
    this.offset += 8;
    return this.view.getFloat64(this.offset - 8, true);
  }

  writeCount(value: number): this {
    this.view.setUint32(this.offset, value, true);
    this.offset += 4;
    return this;
  }

  readCount(): number {
    this.offset += 4;
    return this.view.getUint32(this.offset - 4, true);
  }

  /** Removes tokens. Text that exceeds `maxBytes` or the slot is shortened, and then ends with an ellipsis. */
  writeText(original: string, maxBytes = MAX_TEXT_BYTES): this {
    const { bytes } = this;
    const text = withoutTokens(original);
    const start = this.offset + 1;
    const room = Math.min(maxBytes, this.end - start);
    let length = 0;
    // Most text is short and ASCII, for which this loop is faster than a native call.
    if (text.length <= room)
      for (; length < text.length && text.charCodeAt(length) < 0x80; length++)
        bytes[start + length] = text.charCodeAt(length);
    if (length < text.length) {
      const fits = text.length <= room && Buffer.byteLength(text) <= room;
      length = bytes.write(text, start, fits ? room : room - ELLIPSIS_BYTES);
      if (!fits) length += bytes.write(ELLIPSIS, start + length);
    }
    bytes[this.offset] = length;
    this.offset = start + length;
    return this;
  }

  readText(): string {
    const start = this.offset + 1;
    this.offset = start + this.bytes[this.offset];
    return this.bytes.toString('utf8', start, this.offset);
  }
}

/** Unix times in milliseconds. Both are included. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

/** Describes the rings that may have lost a record of a period. */
export interface Overwritten {
  readonly share: number;
  /** The average age of their oldest records. */
  readonly reachMs: number;
}

export class RecordTable {
  private readonly blocks: (RecordBlock | null)[];
  /** For each ring, the slot of its next record modulo RING_SLOTS. It exceeds RING_SLOTS once a record is overwritten. */
  private readonly positions: Uint8Array;

  /** `slotBytes` must be a multiple of 8. */
  constructor(
    maxBytes: number,
    private readonly slotBytes: number,
  ) {
    this.blocks = new Array(Math.max(1, Math.floor(maxBytes / slotBytes / BLOCK_SLOTS))).fill(null);
    this.positions = new Uint8Array(this.blocks.length * BLOCK_RINGS);
  }

  /** Starts a record. The caller writes its fields, and then calls `clearRest`. */
  add(key: string, at: number): RecordBlock {
    const hash = fingerprint(key);
    const ring = this.ringOf(hash);
    const position = this.positions[ring];
    this.positions[ring] = position < 2 * RING_SLOTS ? position + 1 : RING_SLOTS + 1;
    const index = Math.floor(ring / BLOCK_RINGS);
    this.blocks[index] ??= new RecordBlock(this.slotBytes);
    return this.blocks[index].seek(slotOf(ring, position)).writeNumber(at).writeNumber(hash);
  }

  /** Visits the records of a period, oldest first within each ring. Yields after each block, so the caller can pause. */
  *scan({ from, to }: Period, visit: (record: RecordBlock, at: number, key: number) => void): Generator<void> {
    for (const [index, block] of this.blocks.entries()) {
      if (block === null) continue;
      for (let i = 0; i < BLOCK_SLOTS; i++) {
        const ring = index * BLOCK_RINGS + Math.floor(i / RING_SLOTS);
        const at = block.seek(slotOf(ring, this.positions[ring] + i)).readNumber();
        if (at !== 0 && at >= from && at <= to) visit(block, at, block.readNumber());
      }
      yield;
    }
  }

  /** Erases the records from before a time, and frees the blocks that become empty. Yields after each block. */
  *eraseBefore(time: number): Generator<void> {
    for (const [index, block] of this.blocks.entries()) {
      if (block === null) continue;
      let isEmpty = true;
      for (let slot = 0; slot < BLOCK_SLOTS; slot++) {
        const at = block.seek(slot).readNumber();
        if (at >= time) isEmpty = false;
        else if (at !== 0) block.seek(slot).clearRest();
      }
      if (isEmpty) this.blocks[index] = null;
      yield;
    }
  }

  /** Returns the time before which records with this key may have been overwritten, or 0 if none was. */
  completeSince(key: number): number {
    return this.ringCompleteSince(this.ringOf(key));
  }

  /** Yields after each block. */
  *overwrittenIn({ from, to }: Period): Generator<void, Overwritten> {
    let count = 0;
    let totalMs = 0;
    for (let ring = 0; ring < this.positions.length; ring++) {
      const since = this.ringCompleteSince(ring);
      if (since > from) {
        count++;
        totalMs += to - since;
      }
      if (ring % BLOCK_RINGS === 0) yield;
    }
    return { share: count / this.positions.length, reachMs: totalMs / Math.max(1, count) };
  }

  private ringCompleteSince(ring: number): number {
    const position = this.positions[ring];
    const block = this.blocks[Math.floor(ring / BLOCK_RINGS)];
    return block === null || position <= RING_SLOTS ? 0 : block.seek(slotOf(ring, position)).readNumber();
  }

  private ringOf(hash: number): number {
    return ((hash / 2 ** 32) | 0) % this.positions.length;
  }
}

const slotOf = (ring: number, position: number): number => (ring % BLOCK_RINGS) * RING_SLOTS + (position % RING_SLOTS);
