/** Checks that a start heals a record whose versions an earlier release has split between two tables. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { openDatabase } from '../../src/storage/files/database.js';
import { verifyStore } from '../../src/storage/offline/verify.js';
import { headKey } from '../../src/storage/records/keys.js';
import { temporaryDirectory } from '../support/directories.js';
import { Model } from './model.js';
import { entry, type LogLine, open, reopen } from './stores.js';
import { addTables } from './tables.js';

/** Returns a store in which the head of "orders" is split, with the contents that it must keep. */
async function splitStore(t: Test) {
  const [directory, model] = [temporaryDirectory(t), new Model()];
  const store = await open(directory);
  const heads = [];
  for (const offset of [1, 2]) {
    await model.append(store, [entry(offset)]);
    heads.push(store.database.getSync(headKey('orders')));
  }
  await store.close();
  await addTables(join(directory, 'db'), [
    [2, { z: null }],
    [1, { horders: heads[0], z: null }],
    [1, { h: null, horders: heads[1] }],
  ]);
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
