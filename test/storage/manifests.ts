/** Gives a closed database the manifest that months of compactions would leave. */
import { appendFileSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { maskedCrc32c } from '../../src/storage/files/leveldb/crc32c.js';

const BLOCK_BYTES = 32_768;
const HEADER_BYTES = 7;
const TABLES_PER_CHANGE = 10;

export const manifestOf = (database: string): string =>
  join(database, readFileSync(join(database, 'CURRENT'), 'latin1').trim());

/** Returns the bytes that add a record to a log of this size. */
export function fragmentsOf(record: Uint8Array, size: number): Buffer {
  const parts: Buffer[] = [];
  for (let at = 0, end = size; at < record.length; end += parts.at(-1)!.length) {
    const room = BLOCK_BYTES - (end % BLOCK_BYTES) - HEADER_BYTES;
    if (room < 0) {
      parts.push(Buffer.alloc(room + HEADER_BYTES));
      continue;
    }
    const fragment = Buffer.concat([Buffer.alloc(HEADER_BYTES), record.subarray(at, at + room)]);
    const isFirst = !parts.some((part) => part.length >= HEADER_BYTES);
    at += room;
    fragment.writeUInt16LE(fragment.length - HEADER_BYTES, 4);
    fragment[6] = at >= record.length ? (isFirst ? 1 : 4) : isFirst ? 2 : 3;
    fragment.writeUInt32LE(maskedCrc32c(fragment, 6, fragment.length));
    parts.push(fragment);
  }
  return Buffer.concat(parts);
}

/** Appends changes that each replace the tables of the previous one, and a last one that deletes them. */
export function ageManifest(database: string, bytes: number): void {
  const path = manifestOf(database);
  const key = Buffer.from('name\x01\x01\0\0\0\0\0\0');
  const first = 1_000_000;
  let parts: Buffer[] = [];
  for (let [size, table, isLast] = [statSync(path).size, first, false]; !isLast; table += TABLES_PER_CHANGE) {
    isLast = size >= bytes;
    const change = protobuf.Writer.create();
    for (let i = TABLES_PER_CHANGE; i > 0 && table > first; i--)
      change
        .uint32(6)
        .uint32(1)
        .uint32(table - i);
    for (let i = 0; i < TABLES_PER_CHANGE && !isLast; i++)
      change
        .uint32(7)
        .uint32(1)
        .uint32(table + i)
        .uint32(2_000_000)
        .bytes(key)
        .bytes(key);
    parts.push(fragmentsOf(change.finish(), size));
    size += parts.at(-1)!.length;
    if (!isLast && parts.length < 1000) continue;
    appendFileSync(path, Buffer.concat(parts));
    parts = [];
  }
}
