/** The number and size of streams, as the limits of a node and of a user count them. */

/** The approximate size of a stream's head and state, so that empty streams count toward the limit. */
export const STREAM_BYTES = 512;

export interface StreamTotals {
  streams: number;
  bytes: number;
}

export class StreamUsage {
  /** All streams in this node's store. */
  readonly totals: StreamTotals = { streams: 0, bytes: 0 };
  /** The size of the streams that this node leads, by the user of the client that created them. */
  private readonly byOwner = new Map<string, number>();

  bytesOf(owner: string): number {
    return this.byOwner.get(owner) ?? 0;
  }

  /** Changes both the totals and the owner's share. */
  add(owner: string | undefined, bytes: number, streams = 0): void {
    this.totals.streams += streams;
    this.totals.bytes += bytes;
    this.charge(owner, bytes);
  }

  /** Changes only the owner's share. A stream that a backend created has no owner. */
  charge(owner: string | undefined, bytes: number): void {
    if (owner !== undefined) this.byOwner.set(owner, Math.max(0, this.bytesOf(owner) + bytes));
  }
}
