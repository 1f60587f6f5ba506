/**
 * Finds the exact first key of each table, without which an erasure could miss a table. LevelDB lists its tables as text in
 * which a key's backslashes and quotes are not escaped, so some keys must be read from their files.
 */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { Table } from '../files/database.js';
import { readInto, unlessMissing } from '../files/files.js';
import { Cursor } from '../files/leveldb/cursor.js';
import { userKeyOf } from '../files/leveldb/version.js';
import { textPartOf } from '../records/keys.js';

/** This is far more than the length of a key. */
const READ_BYTES = 65_536;
/** Matches a byte that LevelDB lists as an escape sequence, and the text that follows each key in the list. */
const AMBIGUOUS = /[^ -~]|' @ /;

export async function withExactFirstKeys(database: string, tables: readonly Table[]): Promise<Table[]> {
  const exact: Table[] = [];
  for (const table of tables) {
    const text = textPartOf(table.firstKey);
    const isAmbiguous = text === null || AMBIGUOUS.test(text.toString('latin1'));
    // A table is missing if LevelDB has compacted it meanwhile.
    const firstKey = isAmbiguous ? await unlessMissing(readFirstKey(join(database, table.name))) : null;
    exact.push(firstKey === null ? table : { ...table, firstKey });
  }
  return exact;
}

/** Returns null if the file does not begin with an entry. The scrub reports such damage. */
async function readFirstKey(path: string): Promise<Buffer | null> {
  const file = await open(path);
  const cursor = new Cursor(await readInto(file, Buffer.allocUnsafe(READ_BYTES)).finally(() => file.close()));
  // An entry begins with the lengths of a shared prefix, which is empty here, of the rest of its key, and of its value.
  const [, keyBytes] = [cursor.number(), cursor.number(), cursor.number()];
  const internalKey = cursor.take(keyBytes);
  return cursor.hasFailed ? null : Buffer.from(userKeyOf(internalKey));
}
