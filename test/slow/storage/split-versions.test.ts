/** Checks the healing of split versions on each layout of tables and logs. */
import { copyFileSync, cpSync, readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import t, { type Test } from 'tap';
import { openDatabase } from '../../../src/storage/files/database.js';
import { writeFormat, writeMarker } from '../../../src/storage/files/layout.js';
import { linkOrCopy } from '../../../src/storage/files/links.js';
import { recover } from '../../../src/storage/offline/recovery.js';
import { LAST_KEY } from '../../../src/storage/records/keys.js';
import { addTables, operationsOf } from '../../storage/tables.js';
import { temporaryDirectory } from '../../support/directories.js';

const A = Buffer.from('a');

/** Splits two versions of a key at level 1. A table under each half lets LevelDB compact the first half alone. */
const split = (newest: string | null, key = 'k') => [
  [2, { a: '' }],
  [2, { z: '' }],
  [1, { [key]: 'old', z: '' }],
  [1, { a: '', [key]: newest }],
];

async function directoryWith(t: Test, tables) {
  const directory = temporaryDirectory(t);
  await addTables(join(directory, 'db'), tables);
  await writeFormat(directory);
  await writeMarker(directory, 0);
  return directory;
}

/** Writes a batch that stays in the write-ahead log, and returns the path of that log. */
async function writeToLog(directory: string, records): Promise<string> {
  const path = join(directory, 'db');
  const database = await openDatabase(path);
  await database.batch(operationsOf(records));
  await database.close();
  return join(
    path,
    readdirSync(path).find((name) => name.endsWith('.log')),
  );
}

/** Returns the number of healed records, and the value of the key after a compaction of the first table and after a full one. */
async function recoverAndCompact(directory: string, key = 'k') {
  let healed = 0;
  const options = {
    workingCopy: join(directory, 'db.new'),
    link: linkOrCopy,
    onHealed(records) {
      healed = records;
    },
  };
  const values = await recover(directory, options, async (database) => {
    const found = [];
    for (const end of [A, LAST_KEY]) {
      await database.compact(A, end);
      found.push(database.getSync(Buffer.from(key, 'latin1'))?.toString() ?? null);
    }
    return found;
  });
  return [healed, ...values];
}

t.test("Split versions: npm's LevelDB brings the old version back unless the record is healed", async (t) => {
  const database = await openDatabase(join(await directoryWith(t, split(null)), 'db'));
  t.teardown(() => database.close());
  await database.compact(A, A);
  t.equal(database.getSync(Buffer.from('k'))?.toString(), database.patch === 'current' ? undefined : 'old');
});

const [LOWER, HALVES] = [split('new').slice(0, 2), split('new').slice(2)];
const PADDING = Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`b${i}`, 'x'.repeat(10_000)]));

for (const [name, tables, healed, value, key] of [
  ['a changed record', split('new'), 1, 'new'],
  ['a deleted record', split(null), 1, null],
  [
    'a key that looks like an escape sequence',
    split('new', "k\\x41\xff' @ 1 : 1 .. '"),
    1,
    'new',
    "k\\x41\xff' @ 1 : 1 .. '",
  ],
  [
    'a record at the end of a table with many blocks',
    [...LOWER, HALVES[0], [1, { a: '', ...PADDING, k: 'new' }]],
    1,
    'new',
  ],
  ['a record in three tables', [...LOWER, HALVES[0], [1, { k: 'newer' }], HALVES[1]], 1, 'new'],
  ['a record whose first table has moved down', [LOWER[1], HALVES[0], [2, HALVES[1][1]]], 1, 'new'],
  ['a record whose first table was merged into the next level', [HALVES[0], [2, { a: '', k: 'new', y: '' }]], 1, 'new'],
  [
    'a record with a newer version at a higher level',
    [
      [2, HALVES[0][1]],
      [2, HALVES[1][1]],
      [1, { k: 'newest' }],
    ],
    0,
    'newest',
  ],
  ['a record with a newer version at level 0', [...split('new'), [0, { k: 'newest' }]], 0, 'newest'],
  ['a record under a table that lacks it', [...split('new'), [0, { b: '', y: '' }]], 1, 'new'],
  ['a record whose versions are at separate levels', [[2, HALVES[0][1]], HALVES[1]], 0, 'new'],
])
  t.test(`Split versions: ${name} keeps its current state`, async (t) => {
    t.strictSame(await recoverAndCompact(await directoryWith(t, tables), key), [healed, value, value]);
  });

t.test(
  'Split versions: a newer version in the write-ahead log is not overwritten, unless its batch is torn',
  async (t) => {
    for (const isTorn of [false, true]) {
      const directory = await directoryWith(t, split('new'));
      const log = await writeToLog(directory, { ...PADDING, k: 'newest', y: 'the end' });
      if (isTorn) truncateSync(log, readFileSync(log).length - 1);
      t.strictSame(await recoverAndCompact(directory), isTorn ? [1, 'new', 'new'] : [0, 'newest', 'newest']);
    }
  },
);

t.test('Split versions: an obsolete write-ahead log does not count as protection', async (t) => {
  const other = await directoryWith(t, split('new').slice(0, 3));
  const directory = await directoryWith(t, split('new'));
  copyFileSync(await writeToLog(other, HALVES[1][1]), join(directory, 'db/000001.log'));
  t.strictSame(await recoverAndCompact(directory), [1, 'new', 'new']);
});

t.test('Split versions: a compaction right after the database opens does no lasting harm', async (t) => {
  const directory = await directoryWith(t, split(null));
  const { open } = ClassicLevel.prototype;
  let opened = 0;
  t.capture(ClassicLevel.prototype, 'open', async function (options) {
    await open.call(this, options);
    // The first database has only empty files in place of its tables. The constructor opens each database too.
    if (options === undefined && ++opened === 2) await this.compactRange(A, A);
  });
  t.strictSame([await recoverAndCompact(directory), opened], [[1, null, null], 2]);
});

t.test('Split versions: a damaged table of a split is reported as damage', async (t) => {
  const directory = await directoryWith(t, split('new'));
  const name = readdirSync(join(directory, 'db')).findLast((one) => one.endsWith('.ldb'));
  const intact = readFileSync(join(directory, 'db', name));
  for (const table of [Buffer.from(intact).fill(9, 3, 4), intact.subarray(0, -1), intact.subarray(0, 10)]) {
    const copy = temporaryDirectory(t);
    cpSync(directory, copy, { recursive: true });
    writeFileSync(join(copy, 'db', name), table);
    const options = { workingCopy: join(copy, 'db.new'), link: linkOrCopy, checkTables: async () => undefined };
    await t.rejects(recover(copy, options, t.fail), {
      name: 'StoreDamage',
      message: `the table ${name} has a bad checksum`,
    });
  }
});
