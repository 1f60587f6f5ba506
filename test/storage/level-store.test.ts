/** Checks the running store: its marker, failures, disk space and the messages that it sets aside. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, statfsSync, statSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { FreeSpace } from '../../src/storage/free-space.js';
import { readMarker } from '../../src/storage/layout.js';
import { entry, filesIn, type LogLine, logTo, Model, open, reopen, temporaryDirectory, write } from './stores.js';

const MIB = 1_048_576;

t.test('LevelStore: the marker follows the synced batches, and a close waits for the last one', async (t) => {
  const directory = temporaryDirectory(t);
  const model = new Model();
  const store = await open(directory);
  await write(store, model.batch([entry(1)]));
  const second = write(store, model.batch([entry(2)]));
  await store.tick();
  t.equal(await readMarker(directory), 1, 'the batch in flight is not marked');
  await second;
  store.write(model.batch([entry(3)]), () => t.fail('a closed store must not call back'));
  await store.close();
  t.equal(await readMarker(directory), 3);
  t.strictSame((await reopen(directory)).records, model.contents);
});

t.test('LevelStore: messages are set aside as JSON Lines', async (t) => {
  const directory = temporaryDirectory(t);
  const store = await open(directory);
  await write(store, { setAside: [{ ...entry(1, 'a\n"b"'), key: 'k', headers: '{"h":"v"}' }] });
  await write(store, { setAside: [entry(2, new Uint8Array([0, 255]))] });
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
  const added = [{ id: 1, record: entry(1) }];
  const store = await open(directory, lines);
  await write(store, { added });
  writeFileSync(join(directory, 'set-aside'), '');
  store.write({ added: [], removed: [1], setAside: [entry(1)] }, () => t.fail('a failed write must not call back'));
  await store.failed;
  store.write({ added: [], removed: [1], setAside: [] }, () => t.fail('a failed store must not write'));
  await store.close();
  t.match(lines, [{ level: 'error', event: 'storage_failed', error: /^cannot write to .*EEXIST/ }]);
  t.strictSame((await reopen(directory)).records, added);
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

t.test('LevelStore: disk use stays level under retention, and shrinks when the records are removed', async (t) => {
  const directory = temporaryDirectory(t);
  const model = new Model();
  const store = await open(directory);
  const records = Array.from({ length: 64 }, (_, i) => entry(i, new Uint8Array(MIB / 16)));
  let largest = 0;
  // Writes 160 MiB and retains 20 MiB.
  for (let i = 0; i < 40; i++) {
    await write(store, model.batch(records, i < 5 ? 0 : records.length));
    await store.tick();
    largest = Math.max(largest, store.bytesOnDisk);
  }
  t.ok(largest > 20 * MIB && largest < 80 * MIB, `at most ${largest / MIB} MiB`);
  await write(store, model.batch([], model.records.size));
  await store.tick();
  await store.close();
  const bytes = filesIn(directory).reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
  t.ok(bytes < MIB, `${bytes} bytes remain`);
  t.notOk(filesIn(directory).includes('db/LOG'), 'LevelDB writes no diagnostic file');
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
    t.strictSame(
      lines.map(({ event }) => event),
      resumes ? ['storage_full', 'storage_freed'] : ['storage_full'],
    );
  }
});
