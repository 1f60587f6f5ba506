/** Replies leave in the order of their requests, whichever is there first. */

/** Where a reply goes. */
export interface ReplySlot {
  /** Null until it is there; empty for a request without a reply. */
  bytes: Uint8Array | null;
  next: ReplySlot | null;
}

export class ReplyQueue {
  private first: ReplySlot | null = null;
  private last: ReplySlot | null = null;

  constructor(private readonly write: (bytes: Uint8Array) => void) {}

  /** For the request that is read now. */
  place(): ReplySlot {
    const place: ReplySlot = { bytes: null, next: null };
    if (this.last === null) this.first = place;
    else this.last.next = place;
    this.last = place;
    return place;
  }

  /** The reply is there; it is written as soon as those before it are. */
  fill(place: ReplySlot, bytes: Uint8Array): void {
    place.bytes = bytes;
    for (let { first } = this; first !== null && first.bytes !== null; first = first.next) {
      this.first = first.next;
      if (first.bytes.length > 0) this.write(first.bytes);
    }
    if (this.first === null) this.last = null;
  }
}
