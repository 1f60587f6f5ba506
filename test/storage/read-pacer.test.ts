/** Checks when the reads of a cluster backup pause for the writes of the store. */
import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import type { ReadQueue } from '../../src/storage/log/read-queue.js';
import { ReadPacer } from '../../src/storage/maintenance/read-pacer.js';
import { temporaryDirectory } from '../support/directories.js';
import { open } from './stores.js';

function setUp() {
  const committer = { isIdle: true, totals: { batch: 7 } };
  const pauses: number[] = [];
  const clock = {
    time: 0,
    now: () => clock.time,
    async sleep(ms: number) {
      pauses.push(ms);
      clock.time += ms;
    },
  };
  const pacer = new ReadPacer(committer, clock);
  /** Runs a read that takes `ms`, while the store writes that many batches. */
  const read = (ms: number, batches = 0) =>
    pacer.run(async () => {
      clock.time += ms;
      committer.totals.batch += batches;
    });
  return { committer, clock, pacer, pauses, read };
}

t.test('read pacer: fast reads never pause, although the store is writing', async (t) => {
  const { pauses, read } = setUp();
  for (const ms of [1, 10, 1]) await read(ms, 5);
  t.strictSame(pauses, []);
});

t.test('read pacer: slow reads pause only while the store is writing', async (t) => {
  const { pauses, read } = setUp();
  await read(500);
  await read(50, 1);
  t.strictSame(pauses, []);
  await read(500);
  t.strictSame(pauses, [120]);
  await read(500);
  t.strictSame(pauses, [120], 'the writes have ended');
});

t.test('read pacer: a write counts if it ended between two reads or is still waiting for the disk', async (t) => {
  const { committer, pauses, read } = setUp();
  await read(1);
  committer.totals.batch++;
  await read(20);
  committer.isIdle = false;
  await read(30);
  await read(1);
  t.strictSame(pauses, [30, 60]);
});

t.test('read pacer: a pause includes the time until the next request, and lasts at most a second', async (t) => {
  const { clock, pauses, read } = setUp();
  await read(50, 1);
  clock.time += 100;
  await read(5000, 1);
  await read(1);
  t.strictSame(pauses, [20, 1000]);
});

t.test('read pacer: a repeated read waits for the first, and runs even if that fails', async (t) => {
  const { pacer } = setUp();
  let fail: (error: Error) => void = () => undefined;
  let hasBegun = false;
  const first = pacer.run(() => new Promise((_, reject) => (fail = reject)));
  const second = pacer.run(async () => (hasBegun = true));
  await setImmediate();
  t.equal(hasBegun, false);
  fail(new Error('the disk has failed'));
  await t.rejects(first, { message: 'the disk has failed' });
  t.equal(await second, true);
});

t.test('read pacer: the reads of a snapshot take one place in the read queue of the store', async (t) => {
  const store = await open(temporaryDirectory(t));
  const session = store.snapshotSession();
  t.teardown(() => session.close().then(() => store.close()));
  session.prepareDatabase();
  const [{ path }] = (await session.take()).files;
  const { queue } = (store as unknown as { reader: { queue: ReadQueue } }).reader;
  const run = queue.run.bind(queue);
  const events: string[] = [];
  queue.run = (read) => {
    events.push('begin');
    return run(read).finally(() => events.push('end'));
  };
  await Promise.all([session.read(path, 0, Buffer.alloc(16)), session.read(path, 0, Buffer.alloc(16))]);
  t.strictSame(events, ['begin', 'end', 'begin', 'end']);
});
