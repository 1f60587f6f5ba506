/** Reads the pages of `storage.backup` as the command of 0.16.0 does, but keeps only the store. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openDatabase } from '../../src/storage/files/database.js';
import { formatFileText, writeMarker } from '../../src/storage/files/layout.js';
import { ByteReader } from '../../src/storage/records/bytes.js';

/** `next` resolves with an empty page after the last one. */
export async function copyRecords(next: () => Promise<Buffer>, directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true });
  const database = await openDatabase(join(directory, 'db'), { createIfMissing: true });
  try {
    let last: Buffer;
    for (let page = await next(); page.length > 0; page = await next()) {
      const batch = database.batch();
      new ByteReader(page).list((reader) => batch.put(Buffer.from(reader.bytes()), Buffer.from(reader.bytes())));
      await batch.write();
      last = page;
    }
    // The last page has no records, and a part without a path that holds the format.
    const reader = new ByteReader(last);
    const [, , , [format]] = [reader.number(), reader.text(), reader.number(), reader.bytes()];
    writeFileSync(join(directory, 'lumesh.format'), formatFileText(format));
    await writeMarker(directory, 0);
  } finally {
    await database.close();
  }
}
