/**
 * A set of channels with a fixed size: a Bloom filter with one hash function. A filter of 1,000 channels also contains 1.5% of
 * all others. Filters travel between nodes, so their size and the hash function must never change.
 */
export const FILTER_BITS = 65_536;

/** Returns the channel's bit, which is the FNV-1a hash of its UTF-16 code units, folded to 16 bits. */
export function bitOf(channel: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < channel.length; i++) hash = Math.imul(hash ^ channel.charCodeAt(i), 0x01000193);
  return (hash ^ (hash >>> 16)) & (FILTER_BITS - 1);
}

export class ChannelFilter {
  constructor(readonly bytes: Uint8Array = new Uint8Array(FILTER_BITS / 8)) {}

  /** Returns undefined if `bytes` has the wrong length. */
  static decode(bytes: Uint8Array): ChannelFilter | undefined {
    return bytes.length === FILTER_BITS / 8 ? new ChannelFilter(bytes) : undefined;
  }

  set(bit: number): void {
    this.bytes[bit >> 3] |= 1 << (bit & 7);
  }

  addAll({ bytes }: ChannelFilter): void {
    for (let i = 0; i < bytes.length; i++) this.bytes[i] |= bytes[i];
  }

  mayContain(channel: string): boolean {
    const bit = bitOf(channel);
    return (this.bytes[bit >> 3] & (1 << (bit & 7))) !== 0;
  }
}
