/** Checks the snapshots of a running store's files, and the erasures that precede them. */
import { deepStrictEqual } from 'node:assert';
import { appendFileSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import type { Database } from '../../src/storage/files/database.js';
import type { LevelStore } from '../../src/storage/level-store.js';
import { download } from '../../src/storage/offline/cluster-backup/download.js';
import { FIRST_KEY, LAST_KEY } from '../../src/storage/records/keys.js';
import { temporaryDirectory } from '../support/directories.js';
import { until } from '../support/until.js';
import { Model } from './model.js';
import { copySnapshot } from './snapshot-copy.js';
import { entry, filesIn, holdsText, maintain, open, reopen, write } from './stores.js';

async function start(t: Test, settings = {}) {
  const directory = temporaryDirectory(t);
  const store = await open(directory, [], settings);
  t.teardown(() => store.close());
  const { database, maintenance } = store as unknown as { database: Database; maintenance };
  const model = new Model();
  const purge = (channel: string) =>
    write(store, { changes: [{ ...model.change(store, channel, [], { firstOffset: 2 }), isPurge: true }] });
  return { directory, store, model, database, maintenance, purge };
}

/** Returns a session whose erasures have finished. */
async function prepared(store: LevelStore) {
  const session = store.snapshotSession();
  await until(async () => session.prepareDatabase() || maintain(store).then(() => false));
  return session;
}

t.test('File snapshot: keeps its state although compactions replace every table and log', async (t) => {
  const { directory, store, model, database } = await start(t);
  await model.append(store, [entry(1)], 0, 'in a table');
  await database.flush();
  await model.append(store, [entry(1)], 0, 'in the log');
  const [session, expected] = [await prepared(store), model.contents];
  await session.take();
  for (const channel of ['in a table', 'later']) await model.append(store, [entry(2)], 0, channel);
  await database.compact(FIRST_KEY, LAST_KEY);
  const target = temporaryDirectory(t);
  await copySnapshot(session, target);
  t.strictSame(readdirSync(target).sort(), ['db', 'lumesh.format', 'lumesh.marker']);
  deepStrictEqual(await reopen(target), { wasDamaged: false, channels: expected });
  await model.append(store, [entry(3)], 0, 'later');
  await database.compact(FIRST_KEY, LAST_KEY);
  t.equal(filesIn(directory).filter((name) => name.endsWith('.ldb')).length, 1, 'the replaced tables are deleted');
});

t.test('File snapshot: has a table that LevelDB has listed in its manifest but not applied yet', async (t) => {
  const { store, model, database } = await start(t);
  await model.append(store, [entry(1)]);
  const outdated = database.openIterator({});
  await database.flush();
  const [session, expected] = [await prepared(store), model.contents];
  const { restore } = t.intercept(database, 'openIterator', { value: () => outdated });
  await session.take();
  restore();
  await model.append(store, [entry(2)]);
  await database.compact(FIRST_KEY, LAST_KEY);
  const target = temporaryDirectory(t);
  await copySnapshot(session, target);
  t.strictSame((await reopen(target)).channels, expected);
});

t.test('File snapshot: has the other files as they were, without damaged stores or other folders', async (t) => {
  const { directory, store } = await start(t);
  for (const path of [
    'revocations.json',
    'set-aside/1.jsonl',
    'damaged/1/db/3.log',
    'copy/db/3.log',
    'lumesh.owner',
    'a.new',
  ]) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), 'before');
  }
  const [session, withoutDatabase] = [await prepared(store), store.snapshotSession()];
  await session.take();
  t.match(await withoutDatabase.take(), { bytes: 0, files: [{ path: 'set-aside/1.jsonl', bytes: 6 }] });
  for (const path of ['lumesh.owner', 'db/LOCK', 'db/../../outside', 'damaged/1/db/3.log'])
    await t.rejects(session.read(path, 0, Buffer.alloc(9)), /the snapshot has no file/);
  await t.rejects(withoutDatabase.read('db/000005.ldb', 0, Buffer.alloc(9)), /the snapshot has no file/);
  renameSync(join(directory, 'lumesh.owner'), join(directory, 'old'));
  writeFileSync(join(directory, 'a.new'), 'after');
  renameSync(join(directory, 'a.new'), join(directory, 'revocations.json'));
  appendFileSync(join(directory, 'set-aside/1.jsonl'), 'after');
  const target = temporaryDirectory(t);
  await copySnapshot(session, target);
  const others = filesIn(target).filter((path) => !/^(db\/|lumesh.(format|marker))/.test(path));
  t.strictSame(Object.fromEntries(others.map((path) => [path, readFileSync(join(target, path), 'utf8')])), {
    'revocations.json': 'before',
    'set-aside/1.jsonl': 'before',
  });
});

for (const [size, settings] of [
  ['small', {}],
  ['large', { smallStoreBytes: 0 }],
] as const)
  t.test(`File snapshot: lacks the messages that were purged from a ${size} store before it began`, async (t) => {
    const { directory, store, model, database, purge } = await start(t, settings);
    for (const channel of ['first', 'second']) await model.append(store, [entry(1, `${channel} secret`)], 0, channel);
    await database.flush();
    await purge('first');
    await maintain(store);
    t.ok(holdsText(directory, 'first secret'), 'the erasure is not due');

    const [began, allowed] = [Promise.withResolvers(), Promise.withResolvers()];
    const compact = database.compact.bind(database);
    database.compact = (from, to) => {
      began.resolve();
      return allowed.promise.then(() => compact(from, to));
    };
    const session = store.snapshotSession();
    t.equal(session.prepareDatabase(), false);
    const erasing = maintain(store);
    await began.promise;
    t.equal(session.prepareDatabase(), false, 'a running erasure is not finished');
    await t.rejects(session.take(), /has not finished its erasures/);
    allowed.resolve();
    await erasing;
    await purge('second');
    t.equal(session.prepareDatabase(), true, 'a later purge does not delay the snapshot');
    const target = temporaryDirectory(t);
    await copySnapshot(session, target);
    t.notOk(holdsText(target, 'first secret'));
    await maintain(store);
    t.ok(holdsText(directory, 'second secret'), 'the later purge keeps its usual deadline');
  });

t.test('File snapshot: erasing waits for it and then continues', async (t) => {
  const { directory, store, model, purge } = await start(t, { eraseSeconds: 0 });
  await model.append(store, [entry(1, 'a secret')]);
  const session = await prepared(store);
  await session.take();
  await purge('orders');
  await maintain(store);
  await session.close();
  await maintain(store);
  t.notOk(holdsText(directory, 'a secret'));
});

t.test('File snapshot: fails instead of waiting forever if the disk has no room for the erasure', async (t) => {
  const { store, model, maintenance, purge } = await start(t);
  await model.append(store, [entry(1)]);
  await purge('orders');
  maintenance.space.bytes = 1000;
  t.throws(() => store.snapshotSession().prepareDatabase(), /no room to erase the purged messages/);
});

t.test('File snapshot: notices that the disk fills up, unless it was that full before', async (t) => {
  const { store, maintenance } = await start(t);
  const [early, late] = [await prepared(store), await prepared(store)];
  await early.take();
  t.equal(early.isFillingDisk, false);
  t.intercept(maintenance.space, 'isLow', { value: true });
  await late.take();
  t.strictSame([early.isFillingDisk, late.isFillingDisk], [true, false]);
  t.intercept(maintenance.space, 'isNearlyFull', { value: true, writable: true });
  t.equal(late.isFillingDisk, true);
});

t.test('File snapshot: a download refuses damaged tables, short files and names outside its folder', async (t) => {
  const { store, model, database } = await start(t);
  await model.append(store, [entry(1)]);
  await database.flush();
  const session = await prepared(store);
  const contents = await session.take();
  const copy = (change: (path: string, bytes: Buffer) => Buffer, files = contents.files) => {
    const read = async (path: string, offset: number) =>
      change(path, await session.read(path, offset, Buffer.alloc(100_000)));
    return download({ ...contents, files, read }, temporaryDirectory(t));
  };
  await t.rejects(
    copy((path, bytes) => (path.endsWith('.ldb') ? bytes.fill(7, 20, 21) : bytes)),
    /the table \d+.ldb has a bad checksum/,
  );
  await t.rejects(
    copy((path, bytes) => (path.endsWith('.ldb') ? bytes.subarray(0, 0) : bytes)),
    /\.ldb has 0 bytes instead of/,
  );
  for (const path of ['../outside', '/absolute', 'db/CURRENT', 'set-aside/../../outside', 'set-aside\\..\\..\\x'])
    await t.rejects(
      copy((_, bytes) => bytes, [{ path, bytes: 1 }]),
      /invalid name/,
    );
});
