/**
 * Keeps the most recently written head records in their encoded form. Reading a head from LevelDB costs several times as
 * much, and makes LevelDB compact the tables that the read had to search.
 *
 * The records are in a ring buffer, whose oldest ones are overwritten. A hash table of fixed size holds their positions.
 * Neither creates work for the garbage collector, and the system allocates their pages when they are first used.
 */

/** A record consists of the lengths of its key, of its value and of the room for its value, followed by the key and value. */
const HEADER_BYTES = 6;
/** The room for a head to grow in place, as its offsets and its list of publishers do. */
const SPARE_BYTES = 8;
const MAX_RECORD_BYTES = 4096;
/** The hash table has a slot for each this many bytes of the ring, which is about half of a typical record. */
const BYTES_PER_SLOT = 64;
const SLOT_BYTES = 12;
/** A key is in one of this many consecutive slots. */
const BUCKET_SLOTS = 8;

export class HeadCache {
  private readonly ring: Buffer;
  /** The hash and the position of each slot. A position counts all bytes that were ever appended, and is 0 if unused. */
  private readonly hashes: Int32Array;
  private readonly positions: Float64Array;
  private readonly buckets: number;
  /** The position of the next record. It starts after one turn, so that position 0 counts as overwritten. */
  private end: number;

  constructor(bytes: number) {
    this.ring = Buffer.allocUnsafeSlow(Math.max(MAX_RECORD_BYTES, Math.floor(bytes)));
    this.buckets = Math.ceil(this.ring.length / BYTES_PER_SLOT / BUCKET_SLOTS);
    this.hashes = new Int32Array(this.buckets * BUCKET_SLOTS);
    this.positions = new Float64Array(this.buckets * BUCKET_SLOTS);
    this.end = this.ring.length + 1;
  }

  /** The part of the ring that has been used, with its share of the hash table. */
  get usedBytes(): number {
    const bytes = Math.min(this.ring.length, this.end - this.ring.length - 1);
    return Math.round(bytes * (1 + SLOT_BYTES / BYTES_PER_SLOT));
  }

  /** Returns a view of the value, which is valid until the next `set`. */
  get(key: Buffer): Buffer | undefined {
    const { ring } = this;
    const slot = this.find(key, hashOf(key));
    if (slot < 0) return undefined;
    const at = this.positions[slot] % ring.length;
    const start = at + HEADER_BYTES + key.length;
    return ring.subarray(start, start + ring.readUInt16LE(at + 2));
  }

  set(key: Buffer, value: Buffer): void {
    const { ring, positions } = this;
    const hash = hashOf(key);
    let slot = this.find(key, hash);
    if (slot < 0 || ring.readUInt16LE((positions[slot] % ring.length) + 4) < value.length) {
      const room = value.length + SPARE_BYTES;
      if (HEADER_BYTES + key.length + room > MAX_RECORD_BYTES) return this.delete(key);
      if (slot < 0) slot = this.oldestSlot(hash);
      this.hashes[slot] = hash;
      positions[slot] = this.append(key, room);
    }
    const at = positions[slot] % ring.length;
    ring.writeUInt16LE(value.length, at + 2);
    ring.set(value, at + HEADER_BYTES + key.length);
  }

  delete(key: Buffer): void {
    const slot = this.find(key, hashOf(key));
    if (slot >= 0) this.positions[slot] = 0;
  }

  /** Returns the position of a new record without its value. A record never wraps around the end of the ring. */
  private append(key: Buffer, room: number): number {
    const { ring } = this;
    const bytes = HEADER_BYTES + key.length + room;
    const left = ring.length - (this.end % ring.length);
    const position = this.end + (left < bytes ? left : 0);
    const at = position % ring.length;
    ring.writeUInt16LE(key.length, at);
    ring.writeUInt16LE(room, at + 4);
    ring.set(key, at + HEADER_BYTES);
    this.end = position + bytes;
    return position;
  }

  /** Returns the slot of the key, or -1. */
  private find(key: Buffer, hash: number): number {
    const { ring, hashes, positions } = this;
    const first = this.firstSlot(hash);
    for (let slot = first; slot < first + BUCKET_SLOTS; slot++) {
      if (hashes[slot] !== hash || positions[slot] < this.end - ring.length) continue;
      const at = positions[slot] % ring.length;
      let same = 0;
      while (same < key.length && ring[at + HEADER_BYTES + same] === key[same]) same++;
      if (same === key.length && ring.readUInt16LE(at) === same) return slot;
    }
    return -1;
  }

  private oldestSlot(hash: number): number {
    const first = this.firstSlot(hash);
    let oldest = first;
    for (let slot = first + 1; slot < first + BUCKET_SLOTS; slot++)
      if (this.positions[slot] < this.positions[oldest]) oldest = slot;
    return oldest;
  }

  private firstSlot(hash: number): number {
    return ((hash >>> 0) % this.buckets) * BUCKET_SLOTS;
  }
}

/** FNV-1a, with the high bits mixed into the low ones. Colliding keys only evict each other. */
function hashOf(key: Buffer): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key[i], 0x01000193);
  return hash ^ (hash >>> 15);
}
