/** A child process for patch-leveldb.test.ts, whose environment selects a build of LevelDB. It prints its result as JSON. */
import { rejects } from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readlinkSync, realpathSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { openDatabase, tablesOf } from '../../../src/storage/files/database.js';
import { FIRST_KEY } from '../../../src/storage/records/keys.js';
import { Model } from '../../storage/model.js';
import { entry, type LogLine, open } from '../../storage/stores.js';

const [action, directory, channel] = process.argv.slice(2);

async function identify(): Promise<string[]> {
  const database = await openDatabase(directory, { createIfMissing: true });
  const values = ['lookup-compaction', 'lumesh-patch'].map((name) => database.getProperty(`leveldb.${name}`));
  await database.close();
  return values;
}

/** Looks up a missing key in two overlapping tables, and returns the number of tables that remain. */
async function lookUp(): Promise<number> {
  const database = await openDatabase(directory, { createIfMissing: true });
  // This writes the buffered records to a table, and waits for a compaction in progress.
  const flush = () => database.compactRange(FIRST_KEY, FIRST_KEY);
  for (let table = 0; table < 2; table++) {
    for (const key of ['a', 'z']) await database.put(Buffer.from(key), Buffer.from('value'));
    await flush();
  }
  // A flush can overtake a compaction that has not started yet, so one round is not enough.
  for (let round = 0; round < 10; round++) {
    for (let i = 0; i < 200; i++) database.getSync(Buffer.from('m'));
    await flush();
  }
  const { length } = tablesOf(database);
  await database.close();
  return length;
}

/** Verifies the store and adds a channel that fills several tables. Returns the state before that. */
async function append(): Promise<object> {
  const store = await open(directory, [], { writeBufferBytes: 65_536 });
  await store.scrub();
  const found = { entries: store.totals.entries, offset: store.findKey(store.open('first'), 'key-7') };
  const model = new Model();
  for (let offset = 1; offset <= 50; offset++)
    await model.append(store, [{ ...entry(offset, new Uint8Array(10_000)), key: `key-${offset}` }], 0, channel);
  await store.close();
  if (store.failure !== null) throw store.failure;
  return found;
}

/** Enlarges a store with a sparse file, and returns the number of recommendations that it has logged at each size. */
async function grow(): Promise<number[]> {
  const lines: LogLine[] = [];
  const store = await open(directory, lines);
  const file = join(directory, 'db', 'sparse');
  writeFileSync(file, '');
  const counts: number[] = [];
  for (const mebibytes of [200, 300, 400]) {
    truncateSync(file, mebibytes * 2 ** 20);
    await store.measure();
    counts.push(lines.filter(({ message }) => message.includes('lumesh storage patch-leveldb')).length);
  }
  await store.close();
  return counts;
}

/** Starts a child process, lets LevelDB replace its log, and returns the database's files that the child has open. */
async function spawnChild(): Promise<string[]> {
  const database = await openDatabase(directory, { createIfMissing: true });
  const child = spawn('cat');
  // After it has echoed its input, the child opens and closes no more files.
  child.stdin.write('ready');
  await once(child.stdout, 'data');
  await database.compactRange(FIRST_KEY, FIRST_KEY);
  await database.close();
  const descriptors = `/proc/${child.pid}/fd`;
  const paths = readdirSync(descriptors).map((name) => readlinkSync(join(descriptors, name)));
  child.stdin.end();
  return paths
    .filter((path) => path.startsWith(realpathSync(directory)))
    .map((path) => basename(path).replace(/\d+/, 'N'))
    .sort();
}

/** Fails a write while a manual compaction is in progress, and then lets the compaction end. */
async function failDuringCompaction(): Promise<null> {
  const key = Buffer.from('key');
  const writer = await openDatabase(directory, { createIfMissing: true });
  for (let table = 0; table < 2; table++) {
    await writer.put(key, key);
    await writer.compactRange(FIRST_KEY, FIRST_KEY);
  }
  await writer.close();

  const database = await openDatabase(directory);
  // The compaction blocks when it opens each of these pipes, until this process opens the other end.
  const [upper, lower] = tablesOf(database).map(({ name }) => join(directory, name));
  for (const path of [upper, lower]) rmSync(path);
  execFileSync('mkfifo', [upper, lower]);
  // The compaction begins with a new log, and /dev/null cannot be synced.
  const log = readdirSync(directory).find((name) => name.endsWith('.log'))!;
  symlinkSync('/dev/null', join(directory, `${String(Number.parseInt(log, 10) + 1).padStart(6, '0')}.log`));

  const compaction = database.compactRange(key, key);
  await writeFile(upper, '');
  await rejects(database.put(key, key, { sync: true }), { code: 'LEVEL_IO_ERROR' });
  await compaction;
  await writeFile(lower, '');
  await database.close();
  return null;
}

const actions: Record<string, () => Promise<unknown>> = {
  identify,
  lookUp,
  append,
  grow,
  spawnChild,
  failDuringCompaction,
};
process.stdout.write(JSON.stringify(await actions[action]()));
