/** A compaction reaches a table whose first key is ambiguous in LevelDB's list of tables. */
import { rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { openDatabase, tablesOf } from '../../src/storage/files/database.js';
import { Compactor } from '../../src/storage/maintenance/compactor.js';
import { withExactFirstKeys } from '../../src/storage/maintenance/first-keys.js';
import { chunkKey, headKey, indexKey, totalsKey } from '../../src/storage/records/keys.js';
import { temporaryDirectory } from '../support/directories.js';
import { logTo } from './stores.js';
import { tablesHoldText } from './tables.js';

const TEXT = 'private text';

/** Returns a database whose only table begins with the key, and holds a record together with its removal. */
async function databaseWith(t: Test, key: Buffer) {
  const database = await openDatabase(join(temporaryDirectory(t), 'db'), { createIfMissing: true });
  t.teardown(() => database.close());
  await database.put(key, Buffer.from(TEXT));
  await database.del(key);
  await database.put(totalsKey(1), Buffer.of(1));
  await database.flush();
  return database;
}

const TEXT_KEYS = ['plain', 'a\\x41', 'a\\x00', 'a\\xff', 'é', 'é\\x00', "a' @ 1 : 1 .. 'b"];
const KEYS = [...TEXT_KEYS.map(headKey), ...TEXT_KEYS.map((text) => indexKey(1, text)), chunkKey(1, 0x5c783030)];

for (const key of KEYS)
  t.test(`First keys: a compaction erases a table that begins with ${JSON.stringify(key.toString())}`, async (t) => {
    const database = await databaseWith(t, key);
    t.ok(tablesHoldText(database, TEXT));
    const [table] = await withExactFirstKeys(database.location, tablesOf(database));
    t.strictSame(table.firstKey, key);
    await new Compactor(database, { bytes: 2 ** 30, isLow: false }, logTo([])).compact(() => false);
    t.notOk(tablesHoldText(database, TEXT));
  });

t.test('First keys: a table that is empty or has been deleted keeps its listed key', async (t) => {
  const database = await databaseWith(t, headKey('é'));
  const tables = tablesOf(database);
  const path = join(database.location, tables[0].name);
  await database.close();
  truncateSync(path);
  t.strictSame(await withExactFirstKeys(database.location, tables), tables);
  rmSync(path);
  t.strictSame(await withExactFirstKeys(database.location, tables), tables);
});
