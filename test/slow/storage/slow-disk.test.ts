/** Checks that a store reads in the thread pool while its disk is slow, with the same results. */
import { deepStrictEqual } from 'node:assert';
import { appendFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { diskWaits } from '../../../src/runtime/disk-waits.js';
import { SeededRandom } from '../../../src/sim/world/random.js';
import { FlushGuard } from '../../../src/storage/files/flush-guard.js';
import { LookupLimit } from '../../../src/storage/log/lookup-limit.js';
import { chunkKey } from '../../../src/storage/records/keys.js';
import { contentsOf, Model, read } from '../../storage/model.js';
import { entry, maintain, NODE_RECORD, open, reopen, write } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';

const CHANNELS = Array.from({ length: 300 }, (_, i) => `inbox.${i}`);
const keyed = (offset: number, text?: string) => ({ ...entry(offset, text), key: `key-${offset}` });
const add = (from: number, text?: string) => ({ kind: 'add', from, entries: [keyed(from, text)] }) as const;
const attach = (byte: number) => ({ kind: 'attach', name: 'phone', value: new Uint8Array([byte]) }) as const;

/** Opens a store with three entries in each channel. `blocking` lists the kinds of records that were read without a prefetch. */
async function inboxes(t: Test, isSlow = true) {
  t.capture(diskWaits, 'isSlow', () => isSlow);
  const [model, store] = [new Model(), await open(temporaryDirectory(t), [], { eraseSeconds: 0 })];
  t.teardown(() => store.close());
  const change = (operations, fields = {}) =>
    write(store, {
      node: NODE_RECORD,
      changes: CHANNELS.map((name) => model.change(store, name, operations(name), fields)),
    });
  await change((name) => [add(1), add(2, name), add(3), attach(1)]);
  const handles = CHANNELS.map((name) => store.open(name));
  const { database } = store;
  // With a guard, the size of the calls would depend on their duration.
  database.guard = null;
  const [getSync, getMany] = [database.getSync.bind(database), database.getMany.bind(database)];
  const [fetched, blocking, calls] = [new Set(), new Set(), []];
  database.getSync = (key, options) => {
    if (!fetched.has(key.toString('hex'))) blocking.add(key.toString('latin1', 0, 1));
    return getSync(key, options);
  };
  database.getMany = async (keys, options) => {
    const values = await getMany(keys, options);
    calls.push(keys.length);
    for (const key of keys) fetched.add(key.toString('hex'));
    return values;
  };
  return { model, store, change, handles, blocking, calls };
}

t.test('Slow disk: short reads share a few calls to the thread pool', async (t) => {
  const { store, handles, blocking, calls } = await inboxes(t);
  const results = await Promise.all(handles.map((stored) => read(store, stored, { from: 1, to: 3 }, 1000)));
  deepStrictEqual(
    results,
    CHANNELS.map((name) => [keyed(1), keyed(2, name), keyed(3)]),
  );
  t.strictSame([[...blocking], calls], [[], [4, 256, 256, 256, 256, 172]]);
});

t.test('Slow disk: the readers of one channel share one copy of each record', async (t) => {
  const { store, handles, calls } = await inboxes(t);
  const offsets = Array.from({ length: 30 }, (_, i) => 1 + (i % 3));
  const results = await Promise.all(offsets.map((from) => read(store, handles[0], { from, to: 3 }, 1000)));
  deepStrictEqual(
    results,
    offsets.map((from) => [keyed(1), keyed(2, CHANNELS[0]), keyed(3)].slice(from - 1)),
  );
  t.strictSame(calls, [4, 4]);
});

t.test('Slow disk: a call to the thread pool is limited by the size that its entries can have', async (t) => {
  const { model, store, calls } = await inboxes(t);
  const names = CHANNELS.slice(0, 40);
  const entries = [entry(4, new Uint8Array(1_048_576)), ...Array.from({ length: 99 }, (_, i) => entry(5 + i))];
  const operations = [entries.slice(0, 1), entries.slice(1)].map((part, i) => ({
    kind: 'add',
    from: 4 + i,
    entries: part,
  }));
  await write(store, { changes: names.map((name) => model.change(store, name, operations)) });
  calls.length = 0;
  // The average entry is small, so the reads begin as lookups.
  const results = await Promise.all(names.map((name) => read(store, store.open(name), { from: 4, to: 4 }, 1e6)));
  t.strictSame(new Set(results.map(([{ data }]) => data.length)), new Set([1_048_576]));
  t.equal(Math.max(...calls), 2 * 16);
});

t.test('Slow disk: prefetched keys do not block, and do not wait for other reads', async (t) => {
  const { store, handles, blocking, calls } = await inboxes(t);
  const { promise: held, resolve: release } = Promise.withResolvers();
  for (let i = 0; i < 2; i++) void store.reader.queue.run(() => held);
  let hasStarted = false;
  const third = store.reader.queue.run(async () => {
    hasStarted = true;
  });
  await Promise.all(handles.map((stored) => new Promise((done) => store.prefetchKeys(stored, ['key-2', 'new'], done))));
  const offsets = handles.map((stored) => `${store.findKey(stored, 'key-2')} ${store.findKey(stored, 'new')}`);
  t.strictSame([[...new Set(offsets)], [...blocking], calls], [['2 null'], [], [2, 256, 256, 86]]);
  t.equal(hasStarted, false, 'the other reads keep their limit');
  release();
  await third;
});

t.test('Slow disk: a scan does not block for its head', async (t) => {
  const { store, handles, blocking } = await inboxes(t);
  t.strictSame([await read(store, handles[0], { from: 1, to: 3 }, 1), [...blocking]], [[keyed(1)], []]);
});

t.test('Slow disk: a write does not block for keys, attachments, erased entries or the node record', async (t) => {
  const { model, store, change, blocking } = await inboxes(t);
  await change(() => [add(4), attach(2), { kind: 'erase', offsets: [1] }]);
  t.strictSame([...blocking], []);
  deepStrictEqual(await contentsOf(store), model.contents);
});

for (const isSlow of [true, false])
  t.test(
    `Slow disk: a sweep fetches its index records first if the disk is ${isSlow ? 'known' : 'not known'} to be slow`,
    async (t) => {
      const { store, change, handles, blocking } = await inboxes(t, isSlow);
      await change(() => [], { firstOffset: 2 });
      blocking.clear();
      await maintain(store);
      t.strictSame([...blocking], isSlow ? [] : ['h']);
      t.strictSame([store.findKey(handles[0], 'key-1'), store.findKey(handles[0], 'key-2')], [null, 2]);
    },
  );

t.test(
  'Slow disk: calls that a write may have to wait for stay small, and a sweep needs no further turns',
  async (t) => {
    const { store, handles, calls } = await inboxes(t);
    store.database.guard = new FlushGuard(() => false);
    let [now, turns] = [0, 0];
    for (const { limit } of [store.reader.lookups, store.maintenance.sweeper]) limit.now = () => (now += 500);
    await Promise.all(handles.map((stored) => read(store, stored, { from: 1, to: 3 }, 1000)));
    t.equal(Math.max(...calls), 16);
    const run = store.reader.queue.run.bind(store.reader.queue);
    store.reader.queue.run = (work) => ++turns && run(work);
    calls.length = 0;
    await store.maintenance.sweeper.fetch(CHANNELS.map((_, i) => chunkKey(i + 1, 1)));
    t.strictSame([Math.max(...calls), calls.length, turns], [16, 19, 1]);
  },
);

t.test('LookupLimit: doubles after a fast call, and falls after a slow one or a pause', async (t) => {
  let [now, msPerKey] = [5000, 0];
  const lookUp = async (keys) => {
    now += keys.length * msPerKey;
    return [];
  };
  const limit = new LookupLimit({ guard: {}, lookUp }, () => now);
  const call = async (keys = limit.keys) => (await limit.fetch(Array(keys).fill(chunkKey(1, 1)))) && limit.keys;
  for (let round = 0; round < 2; round++) {
    msPerKey = 0;
    t.strictSame(
      [await call(1), await call(), await call(), await call(), await call(), await call()],
      [16, 32, 64, 128, 256, 256],
    );
    msPerKey = 4;
    t.strictSame([await call(), await call()], [50, 100]);
    now += 1001;
    t.equal(limit.keys, 16);
  }
});

t.test('Slow disk: a waiting read does not return an entry that has replaced the requested one', async (t) => {
  const { model, store, handles } = await inboxes(t);
  const { promise: held, resolve: release } = Promise.withResolvers();
  for (let i = 0; i < 2; i++) void store.reader.queue.run(() => held);
  const reading = read(store, handles[0], { from: 3, to: 3 }, 1000);
  // The truncation needs a scan, which must not wait in the queue too.
  store.reader.queue.run = (run) => run();
  await write(store, { changes: [model.change(store, CHANNELS[0], [{ kind: 'truncate', after: 2 }, add(3, 'new')])] });
  release();
  t.strictSame(await reading, []);
});

t.test('Slow disk: an altered or missing entry stops the store', async (t) => {
  for (const isMissing of [true, false])
    await t.test(isMissing ? 'missing' : 'altered', async (t) => {
      const { store, handles } = await inboxes(t);
      await (isMissing ? store.database.del(chunkKey(1, 2)) : store.database.put(chunkKey(1, 2), Buffer.alloc(9)));
      store.read(handles[0], { from: 1, to: 3 }, 1000, () => t.fail('a damaged store must not call back'));
      await store.failed;
      t.match(store.failure.message, isMissing ? /offset 2 of "inbox.0" is missing/ : /bad checksum/);
    });
});

t.test('Slow disk: a write that waits for reads stalls only if the disk delivers no pages', async (t) => {
  const { store, change } = await inboxes(t);
  let [majorPageFault, release] = [0, () => {}];
  t.capture(process, 'resourceUsage', () => ({ majorPageFault }));
  store.database.getMany = () =>
    new Promise((resolve) => {
      release = () => resolve([]);
    });
  void change(() => [add(4)]);
  for (; majorPageFault < 100; majorPageFault++) store.committer.tick();
  t.equal(store.failure, null);
  for (let i = 0; i < 32; i++) store.committer.tick();
  t.match(store.failure.message, /has not completed a write in 30 seconds/);
  release();
  await store.committer.between(() => undefined);
});

t.test('Slow disk: a write that waits for an earlier lookup stalls only if the disk delivers no pages', async (t) => {
  const { store, change } = await inboxes(t, false);
  let majorPageFault = 0;
  t.capture(process, 'resourceUsage', () => ({ majorPageFault }));
  const lookup = Promise.withResolvers();
  store.database.guard = new FlushGuard(() => true);
  store.database.guard.noteLookup(lookup.promise);
  await change(() => [add(4)]);
  void change(() => [add(5)]);
  await until(() => store.database.guard.isWaiting);
  for (; majorPageFault < 100; majorPageFault++) store.committer.tick();
  t.equal(store.failure, null);
  for (let i = 0; i < 32; i++) store.committer.tick();
  t.match(store.failure.message, /has not completed a write in 30 seconds/);
  lookup.resolve();
  await store.committer.between(() => undefined);
});

t.test('Slow disk: a write that waits for a compaction stalls only if that makes no progress', async (t) => {
  const { store, change } = await inboxes(t, false);
  const { promise: compaction, resolve: release } = Promise.withResolvers();
  store.maintenance.reserve = () => compaction;
  void change(() => [add(4)]);
  const passSeconds = async (seconds: number) => {
    for (let i = 0; i < 2; i++) await store.files.check();
    for (let i = 0; i < seconds; i++) store.committer.tick();
  };
  const { location } = store.database;
  const manifest = readdirSync(location).find((name) => name.startsWith('MANIFEST-'));
  for (const file of ['900001.ldb', '900002.ldb', manifest, manifest]) {
    appendFileSync(join(location, file), '.');
    await passSeconds(20);
  }
  t.equal(store.failure, null);
  await passSeconds(20);
  t.match(store.failure.message, /has not completed a write in 30 seconds/);
  release();
  await store.committer.between(() => undefined);
});

t.test('Slow disk: random batches and sweeps leave what the model holds while the speed changes', async (t) => {
  const [directory, model] = [temporaryDirectory(t), new Model()];
  const [random, speed] = ['batches', 'speed'].map((name) => new SeededRandom(Number(process.env.SEED ?? 1), name));
  t.capture(diskWaits, 'isSlow', () => speed.uint32() % 4 > 0);
  const store = await open(directory, [], { eraseSeconds: 0 });
  for (let step = 1; step <= 200; step++) {
    if (step % 10 === 0) void store.tick();
    await write(store, { changes: model.randomChanges(store, random) });
    if (step % 5 === 0) deepStrictEqual(await contentsOf(store), model.contents);
  }
  t.strictSame(model.wrongKeys(store), []);
  await store.close();
  deepStrictEqual(await reopen(directory), { wasDamaged: false, channels: model.contents });
});
