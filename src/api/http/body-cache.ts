/** Lets consecutive responses with the same large body share its bytes, instead of each socket making a copy. */
import { crc32 } from 'node:zlib';

const MIN_LENGTH = 16_384;

let lastChecksum = 0;
let last: WeakRef<{ readonly text: string; readonly bytes: Buffer }> | undefined;

/**
 * Caches a body only if it has the same checksum as the previous large one. V8 frees the target of a WeakRef only in a full
 * garbage collection, so caching every body would make those collections more frequent.
 */
export function sharedBody(body: string | Uint8Array): string | Uint8Array {
  if (typeof body !== 'string' || body.length < MIN_LENGTH) return body;
  const known = last?.deref();
  if (known?.text === body) return known.bytes;
  const bytes = Buffer.from(body);
  const checksum = crc32(bytes);
  if (checksum === lastChecksum) last = new WeakRef({ text: body, bytes });
  lastChecksum = checksum;
  return bytes;
}
