/** Checks the conversion from format 1, also if the process is killed at any step. */
import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync, rmSync } from 'node:fs';
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import t, { type Test } from 'tap';
import { readFormat } from '../../../src/storage/files/layout.js';
import { verifyStore } from '../../../src/storage/offline/verify.js';
import { fingerprint, type LogLine, open, reopen } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';
import { NODE } from '../../support/program.js';

const FIXTURE = new URL('../../fixtures/storage-format-1-0.4.0/data', import.meta.url);
const USUAL_NAMES = ['db', 'lumesh.erasures', 'lumesh.format', 'lumesh.lock', 'lumesh.marker'];

function copyOf(t: Test, source: string | URL): string {
  const directory = temporaryDirectory(t);
  cpSync(source, directory, { recursive: true });
  return directory;
}

/** Runs an action, and returns a copy of the directory in each state that a kill between two file operations leaves. */
async function statesDuring(t: Test, directory: string, action: () => Promise<unknown>): Promise<string[]> {
  const states = new Map<string, string>();
  const capture = (): void => {
    // The lock and the working copy are created again at each start, so their contents make no difference.
    const contents = fingerprint(directory, (name) => !/^(lumesh.lock|db.new)\//.test(name));
    const state = JSON.stringify([readdirSync(directory), contents]);
    if (!states.has(state)) states.set(state, copyOf(t, directory));
  };
  const originals = { open: files.open, rename: files.rename, rm: files.rm, mkdir: files.mkdir };
  let pending = 0;
  for (const [name, original] of Object.entries(originals)) {
    const traced = (...args: never[]) => {
      if (pending++ === 0) capture();
      return (original as (...args: never[]) => Promise<unknown>)(...args).finally(() => --pending === 0 && capture());
    };
    Object.assign(files, { [name]: traced });
  }
  syncBuiltinESMExports();
  await action().finally(() => {
    Object.assign(files, originals);
    syncBuiltinESMExports();
  });
  return [...states.values()];
}

const converted = copyOf(t, FIXTURE);
const conversionLog: LogLine[] = [];
const EXPECTED = await reopen(converted, conversionLog);

t.test('Conversion: keeps offsets, headers, keys and times, and sets the clock to the newest time', async (t) => {
  const [emptied, orders, purged] = EXPECTED.channels;
  t.match(emptied, { channel: 'emptied', head: { firstOffset: 3, lastOffset: 2, size: 100 } });
  t.match(purged.head, { firstOffset: 3, lastOffset: 3, committed: 2 });
  t.match(orders.entries, [
    [1, { headers: /région/ }],
    [2, { headers: /^$/ }],
    [3, { headers: /keyed/, key: /orders-key/ }],
  ]);
  t.match(orders.head, { firstTime: orders.entries[0][1].time, lastTime: orders.entries[2][1].time });
  const store = await open(converted);
  const time = Math.max(...EXPECTED.channels.map(({ head }) => head.touchedAt));
  t.strictSame(store.node?.clock, { time, wallTime: time, runningMs: null, gaps: [] });
  t.equal(store.findKey(store.open('orders'), orders.entries[2][1].key), 3);
  await store.close();
  t.match(conversionLog, [{ message: /^converting/ }, { message: /^converted/, channels: 3, messages: 4 }]);
  const [before, after] = [await verifyStore(copyOf(t, FIXTURE)), await verifyStore(converted)];
  const lastUsed = new Date(time).toJSON();
  t.strictSame({ ...after.summary, batches: 0 }, { ...before.summary, batches: 0, format: 2, lastUsed });
});

t.test('Conversion: every intermediate state of the directory opens whole', async (t) => {
  const directory = copyOf(t, FIXTURE);
  const original = fingerprint(join(directory, 'db'));
  const states = await statesDuring(t, directory, async () => (await open(directory)).close());
  const seen = new Set<string>();
  const wrong: string[][] = [];
  for (const state of states) {
    const [names, format] = [readdirSync(state), await readFormat(state)];
    if (names.includes('db.v2')) seen.add(`format ${format} ${names.includes('db') ? 'with' : 'without'} db`);
    const isUsableByRelease = format === 2 || isDeepStrictEqual(fingerprint(join(state, 'db')), original);
    const result = [(await verifyStore(state)).damage, await reopen(state), readdirSync(state).sort()];
    if (!isUsableByRelease || !isDeepStrictEqual(result, [null, EXPECTED, USUAL_NAMES])) wrong.push(names);
  }
  t.strictSame(wrong, []);
  t.strictSame([...seen], ['format 1 with db', 'format 2 with db', 'format 2 without db']);
});

t.test('Conversion: a process that receives SIGKILL at any step leaves a store that opens whole', async (t) => {
  const script = join(NODE, '../test/slow/storage/killed-process.js');
  const formats = new Set<number>();
  const wrong: number[] = [];
  for (let step = 1; ; step++) {
    const directory = copyOf(t, FIXTURE);
    const { signal, status } = spawnSync(NODE, [script, directory, String(step)]);
    if (signal !== 'SIGKILL') {
      t.equal(status, 0, `the start has ${step - 1} steps`);
      break;
    }
    formats.add(await readFormat(directory));
    if (!isDeepStrictEqual(await reopen(directory), EXPECTED)) wrong.push(step);
  }
  t.strictSame(wrong, []);
  t.strictSame([...formats], [1, 2]);
});

t.test('Conversion: a damaged store of format 1 is moved aside unchanged', async (t) => {
  const directory = copyOf(t, FIXTURE);
  const logs = readdirSync(join(directory, 'db')).filter((name) => name.endsWith('.log'));
  for (const name of logs) rmSync(join(directory, 'db', name));
  const before = fingerprint(join(directory, 'db'));
  const lines: LogLine[] = [];
  t.strictSame(await reopen(directory, lines), { wasDamaged: true, channels: [] });
  t.match(lines.at(-1), { event: 'storage_damaged', reason: /was synced/ });
  t.strictSame(fingerprint(join(String(lines.at(-1)?.movedTo), 'db')), before);
});

t.test('Conversion: a disk without room is an error, and the store stays as it was', async (t) => {
  const old = copyOf(t, FIXTURE);
  const restore = t.capture(files, 'statfs', async () => ({ bavail: 1, bsize: 4096, blocks: 1000 })).restore;
  syncBuiltinESMExports();
  await t.rejects(
    open(old),
    /No space left for the conversion to storage format 2, which needs 2 MiB.*enlarge the disk/,
  );
  restore();
  syncBuiltinESMExports();
  t.equal(await readFormat(old), 1);
  t.strictSame(await reopen(old), EXPECTED);
});
