/** Split epochs, which raise a store to format 4. If the fixture's test fails, fix the code and not the fixture. */
import { cpSync } from 'node:fs';
import t from 'tap';
import { readFormat } from '../../src/storage/files/layout.js';
import { verifyStore } from '../../src/storage/offline/verify.js';
import { temporaryDirectory } from '../support/directories.js';
import { contentsOf, Model } from './model.js';
import { entry, holdsText, maintain, open, reopen, write } from './stores.js';

const epochs = (length) => Array.from({ length }, (_, i) => ({ epoch: `leader-${i}`, from: i + 1, unverified: false }));

t.test('Storage format 4: begins after many new epochs, which an append then does not rewrite', async (t) => {
  const directory = temporaryDirectory(t);
  const model = new Model();
  let store = await open(directory);
  const change = (fields, channels = ['orders', 'shortened', 'deleted']) =>
    write(store, { changes: channels.map((channel) => model.change(store, channel, [], fields)) });
  for (let count = 100; count < 116; count++) await change({ epochHistory: epochs(count) });
  t.equal(await readFormat(directory), 2, 'a long list from an earlier release does not prevent a rollback');
  await store.close();
  store = await open(directory, [], { eraseSeconds: 0 });
  await change({ epochHistory: epochs(120) });
  t.equal(await readFormat(directory), 4);

  await model.append(store, [entry(1), entry(2)], 1);
  await maintain(store);
  const before = store.bytesOnDisk;
  await model.append(store, [entry(3)]);
  t.ok(store.bytesOnDisk - before < 300, `${store.bytesOnDisk - before} bytes were written after a sweep`);
  t.strictSame(store.open('orders').head.epochHistory, epochs(120));
  t.strictSame(await contentsOf(store), model.contents);

  await change({ epochHistory: epochs(110) }, ['orders']);
  await change({ epochHistory: epochs(8) }, ['shortened']);
  await change(null, ['deleted']);
  await model.append(store, [], 1);
  await maintain(store);
  await store.close();
  t.notOk(holdsText(directory, 'leader-119'), 'no list is left behind');
  t.strictSame(await reopen(directory), { wasDamaged: false, channels: model.contents });
});

t.test('Storage format 4: a store reads the fixture', async (t) => {
  const directory = temporaryDirectory(t);
  cpSync(new URL('../fixtures/storage-format-4/data', import.meta.url), directory, { recursive: true });
  t.match(await verifyStore(directory), { damage: null, summary: { format: 4 } });
  const { channels } = await reopen(directory);
  t.strictSame(
    channels.map(({ channel, head, entries }) => [channel, head.epochHistory, entries.length]),
    [
      ['long', epochs(20), 20],
      ['split', epochs(40), 40],
    ],
  );
});
