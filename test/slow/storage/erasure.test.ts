/** A store that is too large to rewrite often erases explicit removals by key range, and expired messages later. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { eraseDeadlines } from '../../../src/node/storage.js';
import { SeededRandom } from '../../../src/sim/world/random.js';
import type { LevelStore } from '../../../src/storage/level-store.js';
import { loadSettings } from '../../node/cluster.js';
import { contentsOf, Model } from '../../storage/model.js';
import { entry, holdsText, maintain, open, write } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';

const LARGE = { smallStoreBytes: 0, eraseSeconds: 0, eraseExpiredSeconds: 86_400, maxVerifiedBytes: 2 ** 30 };
const CHANNELS = ['expired', 'purged', 'truncated', 'deleted', 'erased', 'detached'];
const textOf = (channel: string): string => `private text in ${channel}`;

/** Removes one text from each channel. The expired one is far from the others. */
async function storeWithRemovals(t: Test, settings: object) {
  const directory = temporaryDirectory(t);
  const model = new Model();
  const store = await open(directory, [], { ...LARGE, ...settings });
  await model.append(store, [entry(1, textOf('expired'))], 0, 'expired');
  for (let i = 0; i < 8; i++)
    await model.append(
      store,
      Array.from({ length: 64 }, () => entry(1, new Uint8Array(65_536))),
      0,
      `filler-${i}`,
    );
  for (const channel of CHANNELS.slice(1, 4))
    await model.append(store, [entry(1), { ...entry(2, textOf(channel)), key: textOf(channel) }], 0, channel);
  await model.append(
    store,
    [entry(1), { ...entry(2, textOf('erased')), headers: textOf('erased') }, entry(3)],
    0,
    'erased',
  );
  const attach = (value: Buffer | null) => model.change(store, 'detached', [{ kind: 'attach', name: 'a', value }]);
  await write(store, { changes: [attach(Buffer.from(textOf('detached')))] });
  const changes = [
    model.change(store, 'expired', [], { firstOffset: 2 }),
    { ...model.change(store, 'purged', [], { firstOffset: 3 }), isPurge: true },
    model.change(store, 'truncated', [{ kind: 'truncate', after: 1 }]),
    model.change(store, 'deleted', [], null),
    model.change(store, 'erased', [{ kind: 'erase', offsets: [2] }]),
    { ...attach(null), isDetach: true },
  ];
  await write(store, { changes });
  /** Runs the maintenance, closes the store, and returns the channels whose text is still in a file. */
  const remaining = async (running: LevelStore): Promise<string[]> => {
    await maintain(running);
    t.equal((await contentsOf(running)).flatMap(({ entries }) => entries).length, model.totals.entries);
    await running.close();
    return CHANNELS.filter((channel) => holdsText(directory, textOf(channel)));
  };
  return { directory, model, store, remaining };
}

// The clock is frozen, so no deadline passes during a test.
t.beforeEach((t) => t.capture(performance, 'now', () => 1));

t.test('Erasure: explicit removals leave the files first, and expired messages at their own deadline', async (t) => {
  const { directory, store, remaining } = await storeWithRemovals(t, {});
  t.strictSame(await remaining(store), ['expired']);
  t.strictSame(await remaining(await open(directory, [], { ...LARGE, eraseExpiredSeconds: 0 })), []);
});

t.test('Erasure: a start continues after a graceful stop, and erases everything after a crash', async (t) => {
  const { directory, store, remaining } = await storeWithRemovals(t, { eraseSeconds: 600 });
  const restart = () => open(directory, [], { ...LARGE, eraseSeconds: 600 });
  t.strictSame(await remaining(store), CHANNELS);
  t.strictSame(await remaining(await restart()), ['expired']);
  rmSync(join(directory, 'lumesh.removals'));
  t.strictSame(await remaining(await restart()), []);
});

t.test('Erasure: the finished forwarding cursors of 17,000 channels do not cause a rewrite of the store', async (t) => {
  const { model, store, remaining } = await storeWithRemovals(t, {});
  const cursors = (value: Buffer | null) =>
    Array.from({ length: 17_000 }, (_, i) =>
      model.change(store, `inbox:${i}`, [{ kind: 'attach', name: 'forward', value }]),
    );
  for (const value of [Buffer.from('[]'), null]) await write(store, { changes: cursors(value) });
  t.strictSame(await remaining(store), ['expired']);
});

for (const isDeleted of [false, true])
  t.test(
    `Erasure: a purge erases messages that expired earlier${isDeleted ? ', with their channel' : ''}`,
    async (t) => {
      const { directory, model, store, remaining } = await storeWithRemovals(t, {});
      if (isDeleted) await write(store, { changes: [model.change(store, 'expired', [], null)] });
      t.strictSame(await remaining(store), ['expired']);
      const restarted = await open(directory, [], LARGE);
      await write(restarted, { changes: [{ ...model.change(restarted, 'expired', []), isPurge: true }] });
      t.strictSame(await remaining(restarted), []);
    },
  );

t.test('Erasure: partial and full erasures can overlap with each other and with writes', async (t) => {
  const model = new Model();
  const random = new SeededRandom(Number(process.env.SEED ?? 1), 'erasure');
  const store = await open(temporaryDirectory(t), [], { ...LARGE, eraseExpiredSeconds: 0 });
  for (let step = 1; step <= 300 && store.failure === null; step++) {
    void store.tick();
    const changes = model.randomChanges(store, random).map((change) => ({ ...change, isPurge: random.chance(0.5) }));
    await Promise.race([write(store, { changes }), store.failed]);
  }
  await store.scrub();
  t.equal(store.failure, null);
  t.strictSame(await contentsOf(store), model.contents);
  await store.close();
});

t.test('Erasure: eraseSeconds also covers expired messages if it is the only deadline that is set', async (t) => {
  const settings = [{}, { eraseSeconds: 600 }, { eraseSeconds: 60, eraseExpiredSeconds: 3600 }];
  const deadlines = settings.map((storage) =>
    Object.values(eraseDeadlines(loadSettings('node-1', { storage: { directory: 'data', ...storage } }))),
  );
  t.strictSame(deadlines, [
    [600, 86_400],
    [600, 600],
    [60, 3600],
  ]);
});

t.test('Erasure: the store warns while frequent passes cause most of its writes', async (t) => {
  const model = new Model();
  const store = await open(temporaryDirectory(t), [], { eraseSeconds: 0 });
  t.teardown(() => store.close());
  const isWarning: boolean[] = [];
  const edit = async (offset: number): Promise<void> => {
    await write(store, { changes: [model.change(store, 'orders', [{ kind: 'erase', offsets: [offset] }])] });
    await maintain(store);
    isWarning.push(store.erasureWarning !== null);
  };
  await model.append(store, Array(5).fill(entry(1)));
  for (const offset of [1, 2, 3]) await edit(offset);
  await model.append(store, Array(1100).fill(entry(1, new Uint8Array(65_536))));
  for (const offset of [4, 5, 6]) await edit(offset);
  t.strictSame(isWarning.slice(0, 4), Array(4).fill(false), 'small passes and a single large one are harmless');
  t.match(store.erasureWarning, /causes \d+% of the disk writes.* raise storage\.eraseSeconds/);
  t.capture(performance, 'now', () => 86_400_000);
  t.equal(store.erasureWarning, null);
});
