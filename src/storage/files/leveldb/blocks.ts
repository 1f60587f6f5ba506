/**
 * Parses the parts of a LevelDB table file.
 *
 * A table is a sequence of blocks and a footer. The footer locates two index blocks, whose values locate all other blocks. A
 * block consists of entries, the offsets of the entries whose keys share no prefix with their predecessors (the restart
 * points), and the number of those offsets. It is followed by a compression type and a masked CRC-32C of both.
 */
import { maskedCrc32c } from './crc32c.js';
import { Cursor } from './cursor.js';
import { TAG_BYTES } from './version.js';

/** The position of a block in its table, without the bytes that follow it. */
export interface BlockHandle {
  readonly start: number;
  readonly end: number;
}

export type Entry = readonly [internalKey: Buffer, value: Buffer];

export const FOOTER_BYTES = 48;
export const BLOCK_TRAILER_BYTES = 5;
const MAGIC = 0xdb4775248b80fb57n;
const NO_KEY = Buffer.alloc(0);

export function readHandle(cursor: Cursor): BlockHandle {
  const start = cursor.number();
  return { start, end: start + cursor.number() };
}

/** Returns the index of the filters and the index of the records. The bytes must end with a footer, which may be damaged. */
export function readFooter(bytes: Buffer): { readonly filters: BlockHandle; readonly records: BlockHandle } {
  const cursor = new Cursor(bytes, bytes.length - FOOTER_BYTES);
  return { filters: readHandle(cursor), records: readHandle(cursor) };
}

export const endsWithFooter = (bytes: Buffer): boolean =>
  bytes.length >= FOOTER_BYTES && bytes.readBigUInt64LE(bytes.length - 8) === MAGIC;

export const isIntactBlock = (bytes: Buffer, { start, end }: BlockHandle): boolean =>
  end + BLOCK_TRAILER_BYTES <= bytes.length && maskedCrc32c(bytes, start, end + 1) === bytes.readUInt32LE(end + 1);

/** Yields the entries of an intact block, in the order of their keys. */
export function entriesOf(bytes: Buffer, { start, end }: BlockHandle): Iterable<Entry> {
  return entriesAt(new Cursor(bytes, start, end - 4 * (bytes.readUInt32LE(end - 4) + 1)));
}

/**
 * Yields entries, and stops before the first bytes that are not a valid entry. In an intact block, those bytes are the list
 * of restart points.
 */
export function* entriesAt(cursor: Cursor): Iterable<Entry> {
  for (let key: Buffer = NO_KEY; cursor.hasMore;) {
    const { at } = cursor;
    const [shared, unshared, valueBytes] = [cursor.number(), cursor.number(), cursor.number()];
    const [suffix, value] = [cursor.take(unshared), cursor.take(valueBytes)];
    if (cursor.hasFailed || unshared === 0 || shared > key.length || shared + unshared <= TAG_BYTES) {
      cursor.at = at;
      return;
    }
    key = shared === 0 ? suffix : Buffer.concat([key.subarray(0, shared), suffix]);
    yield [key, value];
  }
}
