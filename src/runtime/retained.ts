/**
 * Copies values that stay in memory. A small Buffer is usually a view of a shared block, and a substring refers to its original.
 * Either keeps the whole of the larger value alive, which no limit counts.
 */

/** A view may keep this many times its own size in memory. */
const MAX_BLOCK_RATIO = 4;
/** The size of a block in the Buffer pool. The default of Node.js is 64 KiB. */
const POOL_BLOCK_BYTES = 8192;

/** Returns a copy of the bytes that is not part of Node.js's Buffer pool. */
export function unpooledCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Returns the bytes, or a copy of the same class if they are a small part of their block. */
export function retainedBytes<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  if (bytes.buffer.byteLength <= MAX_BLOCK_RATIO * bytes.length) return bytes;
  return (Buffer.isBuffer(bytes) ? unpooledCopy(bytes) : bytes.slice()) as Bytes;
}

/** Returns an equal string that does not refer to a longer one. */
export const retainedText = (text: string): string => JSON.parse(JSON.stringify(text));

/**
 * Shrinks Node.js's shared Buffer pool for the whole process. A small Buffer keeps its whole pool block alive, and
 * short-lived Buffers are not copied out of it.
 */
export function limitBufferPool(): void {
  Buffer.poolSize = Math.min(Buffer.poolSize, POOL_BLOCK_BYTES);
}
