/** Checks stores whose manifest has grown, or is replaced while they run. */

import { appendFileSync, copyFileSync, readFileSync, renameSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import t, { type Test } from 'tap';
import { Compactor } from '../../src/storage/maintenance/compactor.js';
import { FileMonitor } from '../../src/storage/maintenance/file-monitor.js';
import { download } from '../../src/storage/offline/cluster-backup/download.js';
import { verifyStore } from '../../src/storage/offline/verify.js';
import { LAST_KEY } from '../../src/storage/records/keys.js';
import { temporaryDirectory } from '../support/directories.js';
import { ageManifest, fragmentsOf, manifestOf } from './manifests.js';
import { Model } from './model.js';
import { outsideLock, populate } from './open-helpers.js';
import { copySnapshot } from './snapshot-copy.js';
import { entry, fingerprint, logTo, open, reopen } from './stores.js';

const AGED_BYTES = 200_000;

async function agedStore(t: Test) {
  const store = await populate(t);
  ageManifest(join(store.directory, 'db'), AGED_BYTES);
  return { ...store, manifest: manifestOf(join(store.directory, 'db')) };
}

async function runningStore(t: Test) {
  const [store, model] = [await open(temporaryDirectory(t)), new Model()];
  t.teardown(() => store.close());
  await model.append(store, [entry(1)]);
  await store.database.flush();
  return { store, model, database: store.database, manifest: manifestOf(store.database.location) };
}

function flip(path: string, position: number): void {
  const bytes = readFileSync(path);
  bytes[position < 0 ? bytes.length + position : position] ^= 1;
  writeFileSync(path, bytes);
}

t.test('Manifest: a store with an incomplete last change is verified without a change, and starts', async (t) => {
  const { directory, manifest, checkIntact } = await agedStore(t);
  appendFileSync(manifest, fragmentsOf(Buffer.alloc(100, 7), statSync(manifest).size).subarray(0, 50));
  const before = fingerprint(directory, outsideLock);
  t.match(await verifyStore(directory), { damage: null, summary: { messages: 2 } });
  t.strictSame(fingerprint(directory, outsideLock), before);
  await checkIntact();
});

for (const [name, damage] of Object.entries({
  'a flipped bit in an obsolete change': (path: string) => flip(path, AGED_BYTES / 2),
  'a flipped bit in the last change': (path: string) => flip(path, -1),
  'a change with an unknown tag': (path: string) =>
    appendFileSync(path, fragmentsOf(Buffer.of(8, 1), statSync(path).size)),
  'no contents': (path: string) => truncateSync(path),
}))
  t.test(`Manifest: a start moves a store aside, unchanged, if its manifest has ${name}`, async (t) => {
    const { directory, manifest } = await agedStore(t);
    damage(manifest);
    const [before, lines] = [fingerprint(join(directory, 'db')), []];
    t.equal((await reopen(directory, lines)).wasDamaged, true);
    const { reason, movedTo } = lines.find(({ event }) => event === 'storage_damaged');
    t.equal(reason, `db/${basename(manifest)} has a bad checksum`);
    t.strictSame(fingerprint(join(movedTo, 'db')), before);
  });

t.test('Manifest: a start does not touch a store that is open', async (t) => {
  const { store, database } = await runningStore(t);
  ageManifest(database.location, AGED_BYTES);
  const before = fingerprint(database.location);
  await t.rejects(open(store.directory), /in use by a running node/);
  t.strictSame(fingerprint(database.location), before);
});

t.test('Manifest: a download writes only the live tables, and refuses a damaged manifest', async (t) => {
  const { store, database, manifest } = await runningStore(t);
  ageManifest(database.location, AGED_BYTES);
  const session = store.snapshotSession();
  session.prepareDatabase();
  const contents = await session.take();
  const read = (path: string, offset: number) => session.read(path, offset, Buffer.alloc(10_000));
  const target = temporaryDirectory(t);
  await download({ ...contents, read }, target);
  t.ok(statSync(manifestOf(join(target, 'db'))).size < 1000);
  flip(manifest, AGED_BYTES / 2);
  await t.rejects(download({ ...contents, read }, temporaryDirectory(t)), /db\/MANIFEST-\d+ has a bad checksum/);
  await session.close();
});

t.test('File snapshot: is taken again if LevelDB replaces the manifest meanwhile', async (t) => {
  const { store, model, database, manifest } = await runningStore(t);
  const [outdated, current] = ['outdated', 'current'].map((name) => join(database.location, name));
  copyFileSync(manifest, outdated);
  await model.append(store, [entry(2)]);
  await database.compact(LAST_KEY, LAST_KEY);
  renameSync(manifest, current);
  renameSync(outdated, manifest);
  database.openIterator = (options) => {
    delete database.openIterator;
    renameSync(current, manifest);
    return database.openIterator(options);
  };
  const [session, target] = [store.snapshotSession(), temporaryDirectory(t)];
  session.prepareDatabase();
  await copySnapshot(session, target);
  t.strictSame(await reopen(target), { wasDamaged: false, channels: model.contents });
});

t.test('FileMonitor: counts a manifest that has become shorter as progress', async (t) => {
  const { store, database, manifest } = await runningStore(t);
  const { size } = statSync(manifest);
  let calls = 0;
  const monitor = new FileMonitor(database, store.directory, () => calls++);
  ageManifest(database.location, 1000);
  await monitor.check();
  await monitor.check();
  truncateSync(manifest, size);
  await monitor.check();
  t.equal(calls, 2);
});

t.test('Compactor: does not take a large manifest for removed records', async (t) => {
  const { database, manifest } = await runningStore(t);
  const [{ size }, large] = [statSync(manifest), 2 ** 26];
  const compactor = new Compactor(database, { bytes: 2 ** 30, isLow: false }, logTo([]));
  truncateSync(manifest, large);
  await compactor.measure();
  truncateSync(manifest, size);
  t.ok(compactor.bytes > large);
  t.equal(compactor.isWorthwhile(1000, large), false);
});
