/**
 * Messages of one client that nobody takes yet, kept as one run of bytes, so that a flood of tiny messages costs no more memory
 * here than it had bytes on the wire.
 */

/** In front of each message: its length and kind. With the shortest head of a frame (6 bytes) it is never more than was sent. */
const HEAD = 5;
const FIRST_CAPACITY = 4096;
/** Up to so many bytes a loop is faster than a copy. */
const TINY = 24;

export class InboundBuffer {
  count = 0;
  /** Turn in which reading from the client was stopped for it; 0 when it was not. */
  stoppedIn = 0;
  private store: Buffer = Buffer.allocUnsafe(FIRST_CAPACITY);
  private begin = 0;
  private end = 0;

  get bytes(): number {
    return this.end - this.begin;
  }

  /** Memory that it takes. */
  get size(): number {
    return this.store.length;
  }

  push(data: Uint8Array, binary: boolean): void {
    this.reserve(HEAD + data.length);
    const { store, end } = this;
    const { length } = data;
    store[end] = length;
    store[end + 1] = length >>> 8;
    store[end + 2] = length >>> 16;
    store[end + 3] = length >>> 24;
    store[end + 4] = binary ? 1 : 0;
    if (length > TINY) store.set(data, end + HEAD);
    else for (let i = 0; i < length; i++) store[end + HEAD + i] = data[i];
    this.end = end + HEAD + length;
    this.count++;
  }

  /** The oldest message, lent until the next call; only where there is one. */
  shift(): { readonly data: Uint8Array; readonly binary: boolean } {
    const length = this.store.readUInt32LE(this.begin);
    const binary = this.store[this.begin + 4] === 1;
    const from = this.begin + HEAD;
    this.begin = from + length;
    this.count--;
    return { data: this.store.subarray(from, this.begin), binary };
  }

  private reserve(bytes: number): void {
    if (this.end + bytes <= this.store.length) return;
    const needed = this.bytes + bytes;
    // What was taken is overwritten where that frees half of it; a message that is lent just now lies in the old store.
    const capacity = needed * 2 <= this.store.length ? this.store.length : Math.max(needed, this.store.length * 2);
    const moved = Buffer.allocUnsafe(capacity);
    this.store.copy(moved, 0, this.begin, this.end);
    this.store = moved;
    this.end -= this.begin;
    this.begin = 0;
  }
}
