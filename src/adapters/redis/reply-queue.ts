/** Writes replies in request order, regardless of the order in which they complete. */

/** The position of one reply in the queue. */
export interface ReplySlot {
  /** Null until the reply is ready. Empty if the request has no reply. */
  bytes: Uint8Array | null;
  next: ReplySlot | null;
}

export class ReplyQueue {
  private first: ReplySlot | null = null;
  private last: ReplySlot | null = null;

  constructor(private readonly write: (bytes: Uint8Array) => void) {}

  /** Reserves a slot for the reply to the current request. */
  reserve(): ReplySlot {
    const slot: ReplySlot = { bytes: null, next: null };
    if (this.last === null) this.first = slot;
    else this.last.next = slot;
    this.last = slot;
    return slot;
  }

  /** Stores a reply, and writes it once all earlier replies have been written. */
  fill(slot: ReplySlot, bytes: Uint8Array): void {
    slot.bytes = bytes;
    for (let { first } = this; first !== null && first.bytes !== null; first = first.next) {
      this.first = first.next;
      if (first.bytes.length > 0) this.write(first.bytes);
    }
    if (this.first === null) this.last = null;
  }
}
