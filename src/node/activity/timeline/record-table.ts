/**
 * A fixed-size table of recent records outside the V8 heap. The hash of a record's key selects a ring of slots, in which the
 * record overwrites the oldest one, so a busy key displaces few others.
 *
 * A slot holds the record's time, the fingerprint of its key, and then fields that are read in the order of writing.
 */
import { randomInt } from 'node:crypto';
import type { RecordBlock } from './record-block.js';
import { RING_SLOTS, RingMemory } from './ring-memory.js';

const MIN_RINGS = 16;
/** The generators yield after this many rings, so that the caller can pause. */
const STEP_RINGS = 16;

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

/** Times on the clock of `recordTime`. Both are included. */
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
  private readonly memory: RingMemory;
  /** For each ring, the slot of its next record modulo RING_SLOTS. It exceeds RING_SLOTS once a record is overwritten. */
  private readonly positions: Uint8Array;

  /** `slotBytes` must be a multiple of 8. */
  constructor(maxBytes: number, slotBytes: number) {
    const rings = Math.max(MIN_RINGS, Math.floor(maxBytes / slotBytes / RING_SLOTS));
    this.memory = new RingMemory(rings, slotBytes);
    this.positions = new Uint8Array(rings);
  }

  get allocatedBytes(): number {
    return this.memory.allocatedBytes;
  }

  /** Starts a record. The caller writes its fields, and then calls `clearRest`. */
  add(key: string, at: number): RecordBlock {
    const hash = fingerprint(key);
    const ring = this.ringOf(hash);
    const position = this.positions[ring];
    this.positions[ring] = position < 2 * RING_SLOTS ? position + 1 : RING_SLOTS + 1;
    return this.memory.seek(ring, position).writeNumber(at).writeNumber(hash);
  }

  /** Visits the records of a period, oldest first within each ring. */
  *scan({ from, to }: Period, visit: (record: RecordBlock, at: number, key: number) => void): Generator<void> {
    for (let ring = 0; ring < this.positions.length; ring++) {
      if (ring % STEP_RINGS === 0) yield;
      if (!this.memory.has(ring)) continue;
      for (let i = 0; i < RING_SLOTS; i++) {
        const record = this.memory.seek(ring, this.positions[ring] + i);
        const at = record.readNumber();
        if (at !== 0 && at >= from && at <= to) visit(record, at, record.readNumber());
      }
    }
  }

  /** Erases the records from before a time, and frees the rings that become empty. */
  *eraseBefore(time: number): Generator<void> {
    for (let ring = 0; ring < this.positions.length; ring++) {
      if (ring % STEP_RINGS === 0) yield;
      if (!this.memory.has(ring)) continue;
      let isEmpty = true;
      for (let slot = 0; slot < RING_SLOTS; slot++) {
        const at = this.memory.seek(ring, slot).readNumber();
        if (at >= time) isEmpty = false;
        else if (at !== 0) this.memory.seek(ring, slot).clearRest();
      }
      if (!isEmpty) continue;
      this.memory.free(ring);
      this.positions[ring] = 0;
    }
  }

  /** Returns the time before which records with this key may have been overwritten, or 0 if none was. */
  completeSince(key: number): number {
    return this.ringCompleteSince(this.ringOf(key));
  }

  *overwrittenIn({ from, to }: Period): Generator<void, Overwritten> {
    let count = 0;
    let totalMs = 0;
    for (let ring = 0; ring < this.positions.length; ring++) {
      const since = this.ringCompleteSince(ring);
      if (since > from) {
        count++;
        totalMs += to - since;
      }
      if (ring % STEP_RINGS === 0) yield;
    }
    return { share: count / this.positions.length, reachMs: totalMs / Math.max(1, count) };
  }

  private ringCompleteSince(ring: number): number {
    const position = this.positions[ring];
    return position <= RING_SLOTS ? 0 : this.memory.seek(ring, position).readNumber();
  }

  private ringOf(hash: number): number {
    return ((hash / 2 ** 32) | 0) % this.positions.length;
  }
}
