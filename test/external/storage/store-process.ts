/** A child process for patch-leveldb.test.ts, whose environment selects a build of LevelDB. It prints its result as JSON. */
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openDatabase, tablesOf } from '../../../src/storage/files/database.js';
import { FIRST_KEY } from '../../../src/storage/records/keys.js';
import { Model } from '../../storage/model.js';
import { entry, type LogLine, open } from '../../storage/stores.js';

const [action, directory, channel] = process.argv.slice(2);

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

const actions: Record<string, () => Promise<unknown>> = { lookUp, append, grow };
process.stdout.write(JSON.stringify(await actions[action]()));
