/** Checks that a scan returns every record of its range once, or fails. */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import t, { type Test } from 'tap';
import { openDatabase, tablesOf } from '../../src/storage/files/database.js';
import { chunkKey, FIRST_KEY, LAST_KEY } from '../../src/storage/records/keys.js';
import { PAGE, readPage, Scan } from '../../src/storage/records/records.js';
import { temporaryDirectory } from '../support/directories.js';
import { Model } from './model.js';
import { backUp } from './snapshot-copy.js';
import { entry, open } from './stores.js';

const keyOf = (number: number) => Buffer.from(`key ${String(number).padStart(3, '0')}`);
const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);
const numbersOf = (page) => page.map(([key]) => Number(key.toString().slice(4)));

/** The value of every tenth record has 1,000 bytes. */
function put(number: number) {
  const [key, value] = [keyOf(number), Buffer.alloc(number % 10 === 0 ? 1000 : 10)];
  value.writeUInt32LE(crc32(value.subarray(0, -4), crc32(key)), value.length - 4);
  return { type: 'put', key, value };
}

/** Writes each list of operations to its own table, and returns the database before it has opened any of them. */
async function withTables(t: Test, ...tables) {
  const path = temporaryDirectory(t);
  const filled = await openDatabase(path, { createIfMissing: true });
  for (const operations of tables) {
    await filled.batch(operations);
    await filled.compact(FIRST_KEY, FIRST_KEY);
  }
  await filled.close();
  const database = await openDatabase(path);
  t.teardown(() => database.close());
  const hide = (first: number) => {
    const { name } = tablesOf(database).find(({ firstKey }) => firstKey.equals(keyOf(first)));
    renameSync(join(path, name), join(path, 'hidden'));
  };
  return { database, hide };
}

const THREE_TABLES = [0, 100, 200].map((from) => numbers(from, from + 100).map(put));

t.test('Scan: returns each record once, whichever limit ends its pages', async (t) => {
  const { database } = await withTables(t, ...THREE_TABLES);
  for (const records of [1, 7, 40, 41, 2048])
    for (const bytes of [0, 17, 1007, 1500, 1e6])
      for (const [range, expected] of [
        [{ gt: keyOf(79), lt: keyOf(120) }, numbers(80, 120)],
        [{ gte: keyOf(280) }, numbers(280, 300)],
      ]) {
        const pages = [];
        for await (const page of new Scan(database, range, { records, bytes })) pages.push(numbersOf(page));
        const isWithinLimit = pages.every((page) => page.length <= records + 1);
        if (String(pages.flat()) !== String(expected) || !isWithinLimit)
          t.fail('wrong pages', { records, bytes, pages });
      }
  t.strictSame(await readPage(database, { gt: keyOf(299) }), []);
});

t.test('Scan: a page does not omit the records of a table that cannot be opened', async (t) => {
  const { database, hide } = await withTables(t, ...THREE_TABLES);
  hide(100);
  const failure = { code: 'LEVEL_IO_ERROR' };
  for (const limits of [{ ...PAGE, records: 10 }, { ...PAGE, bytes: 100 }, PAGE])
    await t.rejects(readPage(database, { gte: keyOf(150) }, limits), failure);
  const scan = new Scan(database, {}, { ...PAGE, records: 60 });
  t.strictSame(numbersOf(await scan.next()), numbers(0, 60));
  for (let i = 0; i < 2; i++) await t.rejects(scan.next(), failure);
  await scan.close();
});

t.test('Scan: a page does not have the records that a table which cannot be opened has deleted', async (t) => {
  const deletions = numbers(10, 20).map((number) => ({ type: 'del', key: keyOf(number) }));
  const { database, hide } = await withTables(t, numbers(0, 100).map(put), deletions);
  hide(10);
  await t.rejects(readPage(database, { gte: keyOf(10) }, { ...PAGE, records: 5 }), { code: 'LEVEL_IO_ERROR' });
});

/** Returns a store whose log has four entries in several tables, of which the second cannot be opened. */
async function storeWithHiddenTable(t: Test) {
  const [directory, model] = [temporaryDirectory(t), new Model()];
  const filled = await open(directory);
  for (let offset = 1; offset <= 4; offset++) await model.append(filled, [entry(offset, new Uint8Array(2_100_000))]);
  await filled.database.compact(FIRST_KEY, LAST_KEY);
  await filled.close();
  const store = await open(directory, [], { maxVerifiedBytes: 0 });
  t.teardown(() => store.close());
  const { name } = tablesOf(store.database).find(({ firstKey }) => firstKey.equals(chunkKey(1, 2)));
  renameSync(join(directory, 'db', name), join(directory, 'hidden'));
  return store;
}

t.test(
  'LevelStore: a table that cannot be opened fails a backup and a read, and does not count as damage',
  async (t) => {
    const store = await storeWithHiddenTable(t);
    await t.rejects(backUp(store, temporaryDirectory(t)), /ENOENT|is missing/);
    t.equal(store.failure, null);
    store.read(store.open('orders'), { from: 2, to: 4 }, 1000, () => t.fail('the read must not succeed'));
    await store.failed;
    t.match(store.failure.message, /^cannot read from .*IO error/);
  },
);

t.test('Scan: closing it does not seek after a check, or while a page is being read', async (t) => {
  const { database } = await withTables(t, ...THREE_TABLES);
  for (const step of ['check', 'nextUnchecked']) {
    const scan = new Scan(database, {}, { ...PAGE, records: 100 });
    await scan.nextUnchecked();
    const running = scan[step]();
    if (step === 'check') await running;
    const seeks = t.capture(scan.iterator, 'seek');
    await Promise.all([running, scan.close()]);
    t.equal(seeks().length, 0, step);
  }
});
