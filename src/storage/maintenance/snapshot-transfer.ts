/** The rules for the transfer of a snapshot that a node and a backup command share. */
import { crc32 } from 'node:zlib';

/** A snapshot prevents erasing and keeps replaced files, so a node releases it once it has not been used for this long. */
export const SNAPSHOT_IDLE_SECONDS = 60;
const CHECKSUM_BYTES = 4;

/** Returns at most `maxBytes` followed by their CRC-32. `read` returns the start of the buffer that it has filled. */
export async function withChecksum(maxBytes: number, read: (buffer: Buffer) => Promise<Uint8Array>): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(maxBytes + CHECKSUM_BYTES);
  const data = await read(buffer.subarray(0, maxBytes));
  return buffer.subarray(0, buffer.writeUInt32LE(crc32(data), data.length));
}

/** Returns the data in a result of `withChecksum`, or null if it was altered. */
export function withoutChecksum(part: Buffer): Buffer | null {
  const data = part.subarray(0, -CHECKSUM_BYTES);
  return part.length >= CHECKSUM_BYTES && crc32(data) === part.readUInt32LE(data.length) ? data : null;
}
