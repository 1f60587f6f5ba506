/**
 * Parses the parts of a LevelDB table file.
 *
 * A table is a sequence of blocks and a footer. The footer locates two index blocks, whose values locate all other
 * blocks. Each block is followed by a compression type and a masked CRC-32C of both.
 */
import protobuf from 'protobufjs';
import { isError } from '../../errors.js';
import { maskedCrc32c } from './crc32c.js';

/** The position of a block in its table. The size excludes the trailer. */
export interface BlockHandle {
  readonly start: number;
  readonly size: number;
}

/** One version of a record. A higher sequence number is newer. */
export interface Version {
  readonly key: Buffer;
  readonly sequence: bigint;
  /** Null if this version deletes the record. */
  readonly value: Buffer | null;
}

export const FOOTER_BYTES = 48;
export const TRAILER_BYTES = 5;
const MAGIC = 0xdb4775248b80fb57n;
/** In a table and in the manifest, a key is followed by a type of one byte and a sequence number of seven. */
const TAG_BYTES = 8;

/** LevelDB encodes numbers and byte strings as Protobuf does. */
export const readerOf = (bytes: Buffer): protobuf.Reader => protobuf.Reader.create(bytes);
export const readNumber = (reader: protobuf.Reader): number => Number(reader.uint64().toString());
export const readBytes = (reader: protobuf.Reader): Buffer => reader.bytes() as Buffer;
export const readHandle = (reader: protobuf.Reader): BlockHandle => ({
  start: readNumber(reader),
  size: readNumber(reader),
});

/** Returns the index of the filters and the index of the records, or null if the bytes do not end with a footer. */
export function readFooter(table: Buffer): { readonly filters: BlockHandle; readonly records: BlockHandle } | null {
  if (table.length < FOOTER_BYTES || table.readBigUInt64LE(table.length - 8) !== MAGIC) return null;
  const reader = readerOf(table.subarray(-FOOTER_BYTES));
  try {
    return { filters: readHandle(reader), records: readHandle(reader) };
  } catch (error) {
    // A damaged footer can hold an invalid number.
    if (isError(error, 'RangeError') || (error as Error).message === 'invalid varint encoding') return null;
    throw error;
  }
}

/** Returns the block, or null if it lies outside the bytes or its checksum is wrong. */
export function readBlock(bytes: Buffer, { start, size }: BlockHandle): Buffer | null {
  const end = start + size;
  if (end + TRAILER_BYTES > bytes.length) return null;
  return maskedCrc32c(bytes, start, end + 1) === bytes.readUInt32LE(end + 1) ? bytes.subarray(start, end) : null;
}

/** Yields the entries of an intact block, in the order of their keys. */
export function* entriesOf(block: Buffer): Iterable<readonly [key: Buffer, value: Buffer]> {
  // The entries are followed by an array of 32-bit offsets and its length.
  const end = block.length - 4 * (block.readUInt32LE(block.length - 4) + 1);
  const reader = readerOf(block);
  const take = (length: number): Buffer => block.subarray(reader.pos, reader.skip(length).pos);
  for (let key = Buffer.alloc(0); reader.pos < end; ) {
    // An entry has the lengths of a shared key prefix, of the rest of the key and of the value, and then the latter two.
    const [sharedBytes, keyBytes, valueBytes] = [reader.uint32(), reader.uint32(), reader.uint32()];
    key = Buffer.concat([key.subarray(0, sharedBytes), take(keyBytes)]);
    yield [key, take(valueBytes)];
  }
}

export const untaggedKey = (tagged: Buffer): Buffer => tagged.subarray(0, -TAG_BYTES);
export const sequenceOf = (tagged: Buffer): bigint => tagged.readBigUInt64LE(tagged.length - TAG_BYTES) >> 8n;

/** Decodes an entry of a block of records. */
export const versionOf = (tagged: Buffer, value: Buffer): Version => ({
  key: untaggedKey(tagged),
  sequence: sequenceOf(tagged),
  value: tagged[tagged.length - TAG_BYTES] === 0 ? null : value,
});
