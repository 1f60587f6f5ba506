/** Checks that reads, scrubs, backups and repairs close their files and iterators, and delete their working files. */
import { cpSync, existsSync, mkdirSync, readdirSync, readlinkSync, realpathSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { tablesOf } from '../../src/storage/files/database.js';
import { findInTable } from '../../src/storage/files/leveldb/table-lookup.js';
import { repairDirectory } from '../../src/storage/offline/repair/repair-directory.js';
import { UNFINISHED_REPAIR, verifyStore } from '../../src/storage/offline/verify.js';
import { FIRST_KEY, headKey, LAST_KEY } from '../../src/storage/records/keys.js';
import { temporaryDirectory } from '../support/directories.js';
import { withoutProc } from '../support/missing.js';
import { list, Model, read } from './model.js';
import { copySnapshot } from './snapshot-copy.js';
import { entry, filesIn, open } from './stores.js';

/** Returns the files in a directory tree that this process has open, even if they have been deleted. */
function openFilesIn(directory: string): string[] {
  const paths = readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      return readlinkSync(`/proc/self/fd/${descriptor}`);
    } catch {
      // The descriptor of the listing itself has been closed.
      return [];
    }
  });
  return paths.filter((path) => path.startsWith(realpathSync(directory))).sort();
}

/** Returns a store with one table and no maintenance. */
async function start(t: Test) {
  const [root, model] = [temporaryDirectory(t), new Model()];
  const directory = join(root, 'data');
  const store = await open(directory);
  t.teardown(() => store.close());
  await model.append(store, [entry(1)]);
  await store.database.compact(FIRST_KEY, LAST_KEY);
  return { root, directory, store, model };
}

function databaseSession(store) {
  const session = store.snapshotSession();
  session.prepareDatabase();
  return session;
}

const skip = withoutProc;

t.test('LevelStore: a scrub, a lookup in a table and a snapshot close their files', { skip }, async (t) => {
  const { root, directory, store } = await start(t);
  const { database, maintenance } = store;
  // A snapshot opens this file for each read.
  mkdirSync(join(directory, 'set-aside'));
  writeFileSync(join(directory, 'set-aside/1.jsonl'), 'a line');
  const before = openFilesIn(root);
  for (const [name, run] of Object.entries({
    scrub: () => maintenance.scrubber.checkTables(),
    lookup: () => findInTable(join(database.location, tablesOf(database)[0].name), headKey('orders')),
    snapshot: () => copySnapshot(databaseSession(store), join(root, 'copy')),
  })) {
    await run();
    t.strictSame(openFilesIn(root), before, name);
  }
});

t.test('LevelStore: a snapshot that fails closes its files', { skip }, async (t) => {
  const { root, store } = await start(t);
  const before = openFilesIn(root);
  t.capture(store.database, 'openIterator', () => {
    throw new Error('no iterator');
  });
  await t.rejects(databaseSession(store).take(), /no iterator/);
  t.strictSame(openFilesIn(root), before);
});

t.test('LevelStore: a read and a list close their iterators, so replaced tables are deleted', async (t) => {
  const { directory, store, model } = await start(t);
  await read(store, store.open('orders'), { from: 1, to: 100 }, 1e6);
  await list(store, '', 10);
  await model.append(store, [entry(2)]);
  await store.database.compact(FIRST_KEY, LAST_KEY);
  t.equal(filesIn(directory).filter((name) => name.endsWith('.ldb')).length, 1);
});

t.test('File snapshot: its copy has neither the diagnostic log nor the lock of LevelDB', async (t) => {
  const { root, store } = await start(t);
  await copySnapshot(databaseSession(store), join(root, 'copy'));
  t.strictSame(
    filesIn(join(root, 'copy')).filter((name) => /LOG|LOCK/.test(name)),
    [],
  );
});

t.test('Repair: closes its catalog', { skip }, async (t) => {
  const { root, directory, store } = await start(t);
  await store.close();
  await repairDirectory(directory, join(root, 'repaired'), {});
  t.strictSame(openFilesIn(root), []);
});

t.test('Verification: deletes its working copy', async (t) => {
  const { directory, store } = await start(t);
  await store.close();
  const scratch = temporaryDirectory(t);
  const original = tmpdir();
  t.teardown(() => void Object.assign(process.env, { TMPDIR: original }));
  Object.assign(process.env, { TMPDIR: scratch });
  t.equal((await verifyStore(directory)).damage, null);
  t.strictSame(readdirSync(scratch), []);
});

t.test('Repair: deletes the catalog of a worker before it reads the next one', async (t) => {
  const { root, directory, store } = await start(t);
  await store.close();
  const [workers, target] = [['worker-1', 'worker-2'], join(root, 'repaired')];
  for (const name of workers) cpSync(directory, join(root, 'workers', name), { recursive: true });
  const hasCatalog = (name: string): boolean => existsSync(join(target, UNFINISHED_REPAIR, 'scratch', name, 'catalog'));
  const seen = new Set<string>();
  await repairDirectory(join(root, 'workers'), target, {
    onProgress: () => seen.add(workers.filter(hasCatalog).join()),
  });
  t.strictSame([...seen].filter(Boolean), workers);
});
