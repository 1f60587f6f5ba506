/** LevelDB reports neither a failed compaction nor a failure to close its log. These tests check that the store copes. */
import { mkdirSync, readdirSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../support/directories.js';
import { Model } from './model.js';
import { backUp } from './snapshot-copy.js';
import { entry, maintain, open, reopen } from './stores.js';

const logsIn = (database: string) =>
  readdirSync(database).flatMap((name) => (name.endsWith('.log') ? [join(database, name)] : []));

/** Returns a store with one entry. LevelDB cannot create its next tables, because directories have their names. */
async function storeWithoutTables(t: Test, settings = {}) {
  const [directory, model] = [temporaryDirectory(t), new Model()];
  const store = await open(directory, [], settings);
  t.teardown(() => store.close());
  await model.append(store, [entry(1)]);
  const database = join(directory, 'db');
  const next = 1 + Math.max(...readdirSync(database).map((name) => Number(/\d+/.exec(name) ?? 0)));
  for (let i = next; i < next + 9; i++) mkdirSync(join(database, `${String(i).padStart(6, '0')}.ldb`));
  return { store, database };
}

t.test('Compactor: rejects if its last compaction has failed, so that the erasure stays due', async (t) => {
  const { store } = await storeWithoutTables(t);
  await t.rejects(
    store.maintenance.compactor.compact(() => false, []),
    { code: 'LEVEL_IO_ERROR' },
  );
});

t.test('FileMonitor: does not claim to have saved a deleted log if that has failed', async (t) => {
  const { store, database } = await storeWithoutTables(t);
  for (const log of logsIn(database)) rmSync(log);
  await maintain(store);
  t.match(store.failure.message, /was deleted or replaced; exclude the data directory/);
});

t.test('Backup: a finished backup does not depend on its write-ahead log', async (t) => {
  const [store, model, copy] = [await open(temporaryDirectory(t)), new Model(), temporaryDirectory(t)];
  t.teardown(() => store.close());
  await model.append(store, [entry(1)]);
  await backUp(store, copy);
  for (const log of logsIn(join(copy, 'db'))) truncateSync(log);
  t.strictSame(await reopen(copy), { wasDamaged: false, channels: model.contents });
});
