/** Checks that a store erases removed records, and that it keeps working on a small disk. */
import { execFileSync } from 'node:child_process';
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { Head, LogOperation } from '../../../src/core/history/durable/model/store.js';
import { Compactor } from '../../../src/storage/maintenance/compactor.js';
import { sweepThreshold } from '../../../src/storage/maintenance/maintenance.js';
import { verifyStore } from '../../../src/storage/offline/verify.js';
import { Model } from '../../storage/model.js';
import { entry, filesIn, holdsText, logTo, maintain, open, write } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { NODE } from '../../support/program.js';

const SECRET = 'the text of a removed message';
const UNSHARE = ['--user', '--map-root-user', '--mount'];

const filler = (mebibytes: number) => Array.from({ length: mebibytes * 16 }, () => entry(1, new Uint8Array(65_536)));

/** The ways to remove the second of three entries, which share a chunk. */
const REMOVALS: Record<string, [readonly LogOperation[], Partial<Head> | null]> = {
  trimmed: [[], { firstOffset: 3 }],
  truncated: [[{ kind: 'truncate', after: 1 }], {}],
  deleted: [[], null],
};

for (const [place, mebibytes, removal, restarts] of [
  ['the log', 0, 'trimmed', false],
  ['the log', 0, 'trimmed', true],
  ['the log', 0, 'truncated', true],
  ['the log', 0, 'deleted', false],
  ['a table', 24, 'truncated', false],
  ['a table', 24, 'deleted', true],
  ['a database of several slices', 48, 'trimmed', false],
] as const) {
  const when = restarts ? 'after a restart' : 'when it is due';
  t.test(`LevelStore: erases a ${removal} message and its key from ${place} ${when}`, async (t) => {
    const directory = temporaryDirectory(t);
    const model = new Model();
    let store = await open(directory, [], { eraseSeconds: restarts ? 600 : 0 });
    const add = { kind: 'add', from: 1, entries: [entry(1), { ...entry(2, SECRET), key: SECRET }, entry(3)] } as const;
    for (let written = 0; written <= mebibytes; written += 4) {
      if (written === mebibytes / 2) await write(store, { changes: [model.change(store, 'secrets', [add])] });
      if (written < mebibytes) await model.append(store, filler(4), 0, `filler-${written}`);
    }
    await write(store, { changes: [model.change(store, 'secrets', ...REMOVALS[removal])] });
    if (restarts) {
      await store.tick();
      await store.close();
      t.ok(holdsText(directory, SECRET), 'the message is not erased before that is due');
      store = await open(directory);
      await store.scrub();
    }
    await maintain(store);
    await store.close();
    t.notOk(holdsText(directory, SECRET));
    t.match((await verifyStore(directory)).summary, { messages: model.totals.entries });
  });
}

t.test('LevelStore: a start compacts nothing if all removed messages have been erased', async (t) => {
  const directory = temporaryDirectory(t);
  const first = await open(directory, [], { eraseSeconds: 0 });
  await new Model().append(first, [entry(1), entry(2)], 1);
  await maintain(first);
  await first.close();
  const store = await open(directory);
  const before = filesIn(directory);
  await maintain(store);
  await store.close();
  t.strictSame(filesIn(directory), before);
});

t.test('LevelStore: on a 48 MiB disk', { skip: missing('unshare', ...UNSHARE, 'true') }, async (t) => {
  const child = join(NODE, '../test/slow/storage/small-disk.js');
  const script = 'mount -t tmpfs -o size=48m none "$2" && exec "$0" "$1" "$2"';
  const output = execFileSync('unshare', [...UNSHARE, 'sh', '-c', script, NODE, child, temporaryDirectory(t)]);
  const { expiry, largeWrite, failedCompaction, failedLargeCompaction, noRoom, setAside, noLinks, noCopy } = JSON.parse(
    output.toString(),
  );
  t.strictSame(expiry, { resumed: 6, isEmptied: true, failure: null, isComplete: true }, 'expiry frees the disk');
  t.match(
    largeWrite,
    { failure: /No space left for a write.*enlarge the disk/, isComplete: true },
    'a write that does not fit leaves room for the next start',
  );
  const cleanedUp = { isComplete: true, isDeleted: true, checks: 0 };
  t.strictSame(failedCompaction, cleanedUp, 'a start deletes unfinished tables');
  t.strictSame(
    failedLargeCompaction,
    cleanedUp,
    'it does not read a large store first, because it could not resume that',
  );
  t.strictSame(noRoom, { warnings: 1, isErased: true, failure: null }, 'a compaction waits for room');
  t.match(
    noLinks,
    { warnings: 1, isNearlyFullInTime: true, isComplete: true },
    'without hard links, the node keeps room for the copy that a start makes',
  );
  t.match(
    noCopy,
    { error: /No space left for the copy that a start makes.*needs 5 MiB/, isComplete: true },
    'a start without that room reports how much it needs',
  );
  t.match(
    setAside,
    { failure: /No space left for a write/, isComplete: true },
    'saved messages leave room for a start',
  );
});

t.test('Compactor: measures again if LevelDB replaces a file during the measurement', async (t) => {
  const location = temporaryDirectory(t);
  const path = (number: number) => join(location, `00000${number}.ldb`);
  writeFileSync(path(1), Buffer.alloc(1000));
  let listings = 0;
  // The compactor asks for the tables after it has listed the directory, and before it reads the sizes of the files.
  const getProperty = () => {
    if (listings++ === 0) renameSync(path(1), path(2));
    return '';
  };
  const compactor = new Compactor({ location, getProperty }, { bytes: 0, isLow: false }, logTo([]));
  await compactor.measure();
  t.equal(compactor.bytes, 1000);
});

t.test('sweepThreshold: grows with the store and, up to a limit, with the number of logs', async (t) => {
  const MIB = 1_048_576;
  const thresholds = [
    [0, 1],
    [0, 16_384],
    [0, 1_000_000],
    [2048, 1_000_000],
  ].map(([mebibytes, logs]) => sweepThreshold(mebibytes * MIB, logs) / MIB);
  t.strictSame(thresholds, [8, 32, 128, 256]);
});
