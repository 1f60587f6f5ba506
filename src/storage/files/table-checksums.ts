/**
 * Verifies the block checksums of a LevelDB table file. classic-level has no option for that, and LevelDB can crash the
 * process when it parses a damaged block, so the store verifies the tables itself.
 *
 * A table is a sequence of blocks and a footer. The footer locates two index blocks, whose values locate all other
 * blocks. Each block is followed by a compression type and a masked CRC-32C of both.
 */
import protobuf from 'protobufjs';
import { isError } from '../../errors.js';
import { StoreDamage } from './errors.js';

const FOOTER_BYTES = 48;
const MAGIC = 0xdb4775248b80fb57n;
const MASK_DELTA = 0xa282ead8;

/** Throws StoreDamage if the table is damaged. */
export function checkTable(name: string, table: Buffer): void {
  if (!isIntactTable(table)) throw new StoreDamage(`the table ${name} has a bad checksum`);
}

function isIntactTable(table: Buffer): boolean {
  if (table.length < FOOTER_BYTES || table.readBigUInt64LE(table.length - 8) !== MAGIC) return false;
  const footer = protobuf.Reader.create(table.subarray(-FOOTER_BYTES));
  try {
    return [readBlock(table, footer), readBlock(table, footer)].every(
      (index) => index !== null && hasIntactBlocks(table, index),
    );
  } catch (error) {
    // A damaged footer can hold an invalid number, or make a read go out of range.
    if (isError(error, 'RangeError') || (error as Error).message === 'invalid varint encoding') return false;
    throw error;
  }
}

/** Reads the offset and size of a block from `handle`. Returns the block, or null if its checksum is wrong. */
function readBlock(table: Buffer, handle: protobuf.Reader): Buffer | null {
  const start = Number(handle.uint64().toString());
  const end = start + Number(handle.uint64().toString());
  const stored = table.readUInt32LE(end + 1);
  const crc = crc32c(table, start, end + 1);
  return (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0 === stored ? table.subarray(start, end) : null;
}

function hasIntactBlocks(table: Buffer, index: Buffer): boolean {
  // The entries are followed by an array of 32-bit offsets and its length.
  const end = index.length - 4 * (index.readUInt32LE(index.length - 4) + 1);
  const entries = protobuf.Reader.create(index);
  while (entries.pos < end) {
    // An entry has the lengths of a shared key prefix, of the rest of the key and of the value, and then the latter two.
    const [, keyBytes] = [entries.uint32(), entries.uint32(), entries.uint32()];
    if (readBlock(table, entries.skip(keyBytes)) === null) return false;
  }
  return true;
}

/** Four lookup tables for CRC-32C, so that each step processes four bytes. */
const CRC_TABLES = new Int32Array(1024);
for (let i = 0; i < CRC_TABLES.length; i++) {
  let crc = i < 256 ? i : CRC_TABLES[i - 256];
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  CRC_TABLES[i] = crc;
}

function crc32c(bytes: Buffer, start: number, end: number): number {
  let crc = -1;
  let at = start;
  for (; at + 4 <= end; at += 4) {
    crc =
      CRC_TABLES[768 + ((crc ^ bytes[at]) & 0xff)] ^
      CRC_TABLES[512 + (((crc >>> 8) ^ bytes[at + 1]) & 0xff)] ^
      CRC_TABLES[256 + (((crc >>> 16) ^ bytes[at + 2]) & 0xff)] ^
      CRC_TABLES[(crc >>> 24) ^ bytes[at + 3]];
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ CRC_TABLES[(crc ^ bytes[at]) & 0xff];
  return ~crc;
}
