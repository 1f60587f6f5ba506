/** Looks up a record in one of LevelDB's table files, without opening the database. */
import { type FileHandle, open } from 'node:fs/promises';
import { basename } from 'node:path';
import { damagedTable } from './table-checksums.js';
import {
  type BlockHandle,
  entriesOf,
  FOOTER_BYTES,
  readBlock,
  readerOf,
  readFooter,
  readHandle,
  TRAILER_BYTES,
  untaggedKey,
  type Version,
  versionOf,
} from './table-format.js';

/** Returns the newest version of the key in the table, or null. Throws StoreDamage if a block that it needs is damaged. */
export async function findInTable(path: string, key: Buffer): Promise<Version | null> {
  const file = await open(path);
  try {
    const { size: fileBytes } = await file.stat();
    const entriesAt = async ({ start, size }: BlockHandle) => {
      const isInFile = start + size <= fileBytes;
      const block = isInFile ? readBlock(await readPart(file, start, size + TRAILER_BYTES), { start: 0, size }) : null;
      if (block === null) throw damagedTable(basename(path));
      return entriesOf(block);
    };
    const footer = readFooter(await readPart(file, Math.max(0, fileBytes - FOOTER_BYTES), FOOTER_BYTES));
    if (footer === null) throw damagedTable(basename(path));
    // The key of an index entry is not before the last key of its block.
    for (const [limit, handle] of await entriesAt(footer.records)) {
      if (untaggedKey(limit).compare(key) < 0) continue;
      for (const [tagged, value] of await entriesAt(readHandle(readerOf(handle)))) {
        const order = untaggedKey(tagged).compare(key);
        if (order >= 0) return order === 0 ? versionOf(tagged, value) : null;
      }
    }
    return null;
  } finally {
    await file.close();
  }
}

/** The result is shorter than `length` only at the end of the file. */
async function readPart(file: FileHandle, start: number, length: number): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(length);
  let filled = 0;
  for (let bytesRead = -1; bytesRead !== 0 && filled < length; filled += bytesRead)
    ({ bytesRead } = await file.read(buffer, filled, length - filled, start + filled));
  return buffer.subarray(0, filled);
}
