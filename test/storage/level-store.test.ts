/** Checks the running store: its marker, failures, disk space and the messages that it sets aside. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';
import t from 'tap';
import { diskWaits } from '../../src/runtime/disk-waits.js';
import { readMarker } from '../../src/storage/files/layout.js';
import { FreeSpace } from '../../src/storage/maintenance/free-space.js';
import { temporaryDirectory } from '../support/directories.js';
import { Model, read } from './model.js';
import { entry, type LogLine, logTo, open, reopen, write } from './stores.js';

const MIB = 1_048_576;

t.test('LevelStore: the marker follows the synced batches, and a close waits for the last one', async (t) => {
  const directory = temporaryDirectory(t);
  const model = new Model();
  const store = await open(directory);
  await model.append(store, [entry(1)]);
  const second = model.append(store, [entry(2)]);
  await store.tick();
  t.equal(await readMarker(directory), 1, 'the batch in flight is not marked');
  await second;
  void model.append(store, [entry(3)]).then(() => t.fail('a closed store must not call back'));
  await store.close();
  t.equal(await readMarker(directory), 3);
  t.strictSame((await reopen(directory)).channels, model.contents);
});

t.test('LevelStore: a read of the last few entries does not wait for the event loop', async (t) => {
  t.capture(diskWaits, 'isSlow', () => false);
  const model = new Model();
  const store = await open(temporaryDirectory(t));
  for (const numbers of [[1, 2], [3], [4, 5]])
    await model.append(
      store,
      numbers.map((number) => entry(number)),
    );
  const numbersOf = async (from: number, to: number) =>
    (await read(store, store.open('orders'), { from, to }, MIB)).map(({ time }) => time - entry(0).time);
  const reads = Promise.all(Array.from({ length: 50 }, () => numbersOf(2, 5)));
  t.strictSame(await Promise.race([reads, nextTurn('too late')]), Array(50).fill([2, 3, 4, 5]));
  t.strictSame(await numbersOf(2, 4), [2, 3, 4], 'a range can end inside a chunk');
  await store.close();
});

const SET_ASIDE = { kind: 'setAside', from: 1, to: 2, since: 0 } as const;

t.test('LevelStore: messages are set aside as JSON Lines', async (t) => {
  const directory = temporaryDirectory(t);
  const model = new Model();
  const store = await open(directory);
  await model.append(store, [
    { ...entry(1, 'a\n"b"'), key: 'k', headers: '{"h":"v"}' },
    entry(2, new Uint8Array([0, 255])),
  ]);
  await write(store, { changes: [model.change(store, 'orders', [SET_ASIDE], null)] });
  await store.close();
  const [name] = readdirSync(join(directory, 'set-aside'));
  t.strictSame(readFileSync(join(directory, 'set-aside', name), 'utf8').split('\n'), [
    String.raw`{"channel":"orders","offset":1,"time":"2027-01-15T08:00:00.001Z","key":"k","headers":"{\"h\":\"v\"}","text":"a\n\"b\""}`,
    '{"channel":"orders","offset":2,"time":"2027-01-15T08:00:00.002Z","base64":"AP8="}',
    '',
  ]);
});

t.test('LevelStore: a batch is not written if its messages cannot be set aside', async (t) => {
  const directory = temporaryDirectory(t);
  const lines: LogLine[] = [];
  const model = new Model();
  const store = await open(directory, lines);
  await model.append(store, [entry(1)]);
  const { contents } = model;
  writeFileSync(join(directory, 'set-aside'), '');
  const changes = [model.change(store, 'orders', [SET_ASIDE], null)];
  store.write({ node: null, changes }, () => t.fail('a failed write must not call back'));
  await store.failed;
  store.write({ node: null, changes }, () => t.fail('a failed store must not write'));
  await store.close();
  t.match(lines, [{ level: 'error', event: 'storage_failed', error: /^cannot write to .*EEXIST/ }]);
  t.strictSame((await reopen(directory)).channels, contents);
});

t.test('LevelStore: a bug during a write is logged with its stack, and nothing is written', async (t) => {
  const directory = temporaryDirectory(t);
  const lines: LogLine[] = [];
  const store = await open(directory, lines);
  const changes = [{ stored: store.open('orders'), operations: [], head: {} as never }];
  store.write({ node: null, changes }, () => t.fail('a failed write must not call back'));
  await store.failed;
  await store.close();
  t.match(lines, [{ event: 'internal_error', stack: /TypeError/ }, { event: 'storage_failed' }]);
  t.strictSame(await reopen(directory), { wasDamaged: false, channels: [] });
});

t.test('LevelStore: warns about a LevelDB that an earlier release has patched, and about no other', async (t) => {
  const { getProperty } = ClassicLevel.prototype;
  let properties = {};
  t.capture(ClassicLevel.prototype, 'getProperty', function (name) {
    return /lookup-compaction|lumesh-patch/.test(name) ? (properties[name] ?? '') : getProperty.call(this, name);
  });
  const outdated = { 'leveldb.lookup-compaction': 'off' };
  const results = [];
  for (properties of [{}, outdated, { ...outdated, 'leveldb.lumesh-patch': '3' }]) {
    const lines: LogLine[] = [];
    const store = await open(temporaryDirectory(t), lines);
    await store.close();
    const isWarned = lines.some(({ level, message }) => level === 'warn' && message.includes('patch-leveldb` again'));
    results.push({ isWarned, isGuarded: store.database.guard !== null });
  }
  t.strictSame(results, [
    { isWarned: false, isGuarded: true },
    { isWarned: true, isGuarded: true },
    { isWarned: false, isGuarded: false },
  ]);
});

t.test('LevelStore: an append that trims reads nothing', async (t) => {
  const model = new Model();
  const store = await open(temporaryDirectory(t));
  t.teardown(() => store.close());
  await model.append(store, [entry(1)]);
  const reads = (['getSync', 'iterator'] as const).map((name) =>
    t.capture(
      ClassicLevel.prototype as Record<typeof name, () => unknown>,
      name,
      ClassicLevel.prototype[name] as never,
    ),
  );
  for (let offset = 2; offset < 20; offset++) await model.append(store, [entry(offset)], 1);
  t.strictSame(
    reads.flatMap((calls) => calls()),
    [],
  );
});

t.test('LevelStore: a read that waits does not return the entries of a log that replaced its own', async (t) => {
  const model = new Model();
  const store = await open(temporaryDirectory(t));
  t.teardown(() => store.close());
  await model.append(store, [entry(1, 'old')]);
  const stored = store.open('orders');
  // Only the first read is synchronous. The others have a size limit below that of the entry, so they need a scan.
  const reads = Array.from({ length: 500 }, (_, i) => read(store, stored, { from: 1, to: 1 }, i === 0 ? 1000 : 1));
  const add = { kind: 'add', from: 1, entries: [entry(1, 'new')] } as const;
  await write(store, { changes: [model.change(store, 'orders', [{ kind: 'truncate', after: 0 }, add])] });
  const results = (await Promise.all(reads)).map(([first]) => first && Buffer.from(first.data).toString());
  t.strictSame([...new Set(results)], ['old', undefined]);
});

t.test('LevelStore: fails after a write has stalled for 30 seconds, and closes without waiting for it', async (t) => {
  const directory = temporaryDirectory(t);
  const store = await open(directory);
  // Opening a named pipe blocks until it has a reader.
  const pipe = join(directory, 'lumesh.marker.new');
  execFileSync('mkfifo', [pipe]);
  await write(store, {});
  for (let second = 0; second <= 30; second++) void store.tick();
  t.equal(store.failure, null);
  await store.tick();
  t.match(store.failure?.message, /the disk has not completed a write in 30 seconds/);
  await store.close();
  await readFile(pipe);
});

t.test('LevelStore: after another failure, a close waits for the marker and releases the directory', async (t) => {
  const directory = temporaryDirectory(t);
  const store = await open(directory);
  const [pipe, obstacle] = ['lumesh.marker.new', 'set-aside'].map((name) => join(directory, name));
  execFileSync('mkfifo', [pipe]);
  writeFileSync(obstacle, '');
  await new Model().append(store, [entry(1)]);
  void store.tick();
  const operations = [{ kind: 'setAside', from: 1, to: 1, since: 0 }];
  void write(store, { changes: [{ stored: store.open('orders'), operations, head: null }] });
  await store.failed;
  const closed = store.close().then(() => 'closed');
  t.equal(await Promise.race([closed, nextTurn('waiting')]), 'waiting');
  await Promise.all([readFile(pipe), closed]);
  for (const path of [pipe, obstacle]) rmSync(path);
  t.equal((await reopen(directory)).channels.length, 1);
});

t.test('FreeSpace: counts writes before the next measurement, and resumes only with 25% more space', async (t) => {
  const directory = temporaryDirectory(t);
  const { bavail, bsize } = statfsSync(directory);
  // The margins are large, because other programs use the same disk.
  for (const [share, resumes] of [
    [0.5, true],
    [0.9, false],
  ] as const) {
    const lines: LogLine[] = [];
    const space = new FreeSpace(directory, share * bavail * bsize, logTo(lines));
    await space.measure();
    t.equal(space.isNearlyFull, false);
    space.reserve(0.3 * bavail * bsize);
    t.equal(space.isNearlyFull, true);
    await space.measure();
    t.equal(space.isNearlyFull, true, 'a measurement may not include the write in progress');
    space.noteWritten();
    await space.measure();
    t.strictSame(
      lines.map(({ event }) => event),
      resumes ? ['storage_full', 'storage_freed'] : ['storage_full'],
    );
  }
});
