/** Checks that a start heals a record whose versions an earlier release has split between two tables. */
import { readdirSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { openDatabase } from '../../src/storage/files/database.js';
import { linkOrCopy } from '../../src/storage/files/links.js';
import { recover } from '../../src/storage/offline/recovery.js';
import { repairDirectory } from '../../src/storage/offline/repair/repair-directory.js';
import { verifyStore } from '../../src/storage/offline/verify.js';
import { headKey } from '../../src/storage/records/keys.js';
import { temporaryDirectory } from '../support/directories.js';
import { Model } from './model.js';
import { entry, type LogLine, open, reopen } from './stores.js';
import { addTables } from './tables.js';

const split = ([old, current]) => [
  [2, { z: null }],
  [1, { horders: old, z: null }],
  [1, { h: null, horders: current }],
];

/** Returns a store whose tables have two versions of the head of "orders", with the contents that it must keep. */
async function splitStore(t: Test, tablesOf = split) {
  const [directory, model] = [temporaryDirectory(t), new Model()];
  const store = await open(directory);
  const heads = [];
  for (const offset of [1, 2]) {
    await model.append(store, [entry(offset)]);
    heads.push(store.database.getSync(headKey('orders')));
  }
  await store.close();
  await addTables(join(directory, 'db'), tablesOf(heads));
  return { directory, contents: { wasDamaged: false, channels: model.contents } };
}

for (const maxVerifiedBytes of [0, 1e9])
  t.test(`Split versions: a start heals a ${maxVerifiedBytes ? 'small' : 'large'} store once`, async (t) => {
    const { directory, contents } = await splitStore(t);
    const lines: LogLine[] = [];
    for (let i = 0; i < 2; i++) t.strictSame(await reopen(directory, lines, { maxVerifiedBytes }), contents);
    t.match(lines, [{ level: 'info', message: /rewritten records that an earlier release/, records: 1 }]);
    const database = await openDatabase(join(directory, 'db'));
    await database.compact(Buffer.from('h'), Buffer.from('h'));
    await database.close();
    t.equal((await verifyStore(directory)).damage, null);
  });

t.test('Split versions: a start does not search a store that this release has used last', async (t) => {
  const { directory } = await splitStore(t);
  await reopen(directory);
  const database = join(directory, 'db');
  // The search would report these tables as damaged.
  for (const name of readdirSync(database)) if (name.endsWith('.ldb')) truncateSync(join(database, name));
  const recoverUnchecked = () =>
    recover(
      directory,
      { workingCopy: join(directory, 'db.new'), link: linkOrCopy, checkTables: async () => {} },
      async () => 'not searched',
    );
  t.equal(await recoverUnchecked(), 'not searched');
  rmSync(join(database, 'HEALED'));
  await t.rejects(recoverUnchecked(), { name: 'StoreDamage' });
});

t.test(
  'Split versions: a verification finds an older version that hides the current one, which a repair keeps',
  async (t) => {
    const { directory, contents } = await splitStore(t, ([old, current]) => [
      [1, { h: null, horders: old }],
      [2, { horders: current }],
    ]);
    t.match((await verifyStore(directory)).damage, /an older version hides record 686f/);
    const target = temporaryDirectory(t);
    await repairDirectory(directory, target, {});
    t.strictSame(await reopen(target), contents);
  },
);
