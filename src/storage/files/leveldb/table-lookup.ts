/** Looks up a record in one of LevelDB's table files, without opening the database. */
import { type FileHandle, open } from 'node:fs/promises';
import { basename } from 'node:path';
import { readInto } from '../files.js';
import { damagedTable } from '../table-checksums.js';
import {
  BLOCK_TRAILER_BYTES,
  type BlockHandle,
  type Entry,
  endsWithFooter,
  entriesOf,
  FOOTER_BYTES,
  isIntactBlock,
  readFooter,
  readHandle,
} from './blocks.js';
import { Cursor } from './cursor.js';
import { type StoredVersion, storedVersionOf, userKeyOf } from './version.js';

/** Returns the newest version of the key in the table, or null. Throws StoreDamage if a block that it needs is damaged. */
export async function findInTable(path: string, key: Buffer): Promise<StoredVersion | null> {
  const file = await open(path);
  try {
    const { size } = await file.stat();
    const readBlock = async ({ start, end }: BlockHandle): Promise<Iterable<Entry>> => {
      const bytes = await readPart(file, Math.min(start, size), Math.min(end + BLOCK_TRAILER_BYTES, size));
      const block = { start: 0, end: end - start };
      if (!isIntactBlock(bytes, block)) throw damagedTable(basename(path));
      return entriesOf(bytes, block);
    };
    const footer = await readPart(file, Math.max(0, size - FOOTER_BYTES), size);
    if (!endsWithFooter(footer)) throw damagedTable(basename(path));
    // The key of an index entry is not before the last key of its block.
    for (const [limit, handle] of await readBlock(readFooter(footer).records)) {
      if (userKeyOf(limit).compare(key) < 0) continue;
      for (const [internalKey, value] of await readBlock(readHandle(new Cursor(handle)))) {
        const order = userKeyOf(internalKey).compare(key);
        if (order >= 0) return order === 0 ? storedVersionOf(internalKey, value) : null;
      }
    }
    return null;
  } finally {
    await file.close();
  }
}

const readPart = (file: FileHandle, start: number, end: number): Promise<Buffer> =>
  readInto(file, Buffer.allocUnsafe(end - start), start);
