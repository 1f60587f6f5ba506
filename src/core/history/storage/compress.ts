/**
 * The entries of a channel that nobody uses, as one compressed piece: what is sent on a channel is much alike, and takes half of its bytes
 * or less. Both ways take tens of microseconds, which is why only what has slept for long is compressed, and so much at a time (storage/stream-store.ts).
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';

/** More would hold up everything else for milliseconds. */
export const MAX_COMPRESSED = 65_536;
/** Messages are like those just before them: a window of 4 KB finds nearly as much as one of 32. */
const OPTIONS = { windowBits: 12, memLevel: 5 };

/** Null where it would save less than an eighth. */
export function compress(bytes: Uint8Array): Uint8Array | null {
  const piece = deflateRawSync(bytes, OPTIONS);
  return piece.length < (bytes.length * 7) / 8 ? piece : null;
}

export const decompress = (piece: Uint8Array): Uint8Array => inflateRawSync(piece, OPTIONS);
