/** Checks backups of a running store. */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { SeededRandom } from '../../src/sim/world/random.js';
import { writeBackup } from '../../src/storage/offline/backup.js';
import { verifyStore } from '../../src/storage/offline/verify.js';
import { Model } from './model.js';
import { entry, holdsText, maintain, NODE_RECORD, open, reopen, temporaryDirectory, write } from './stores.js';

const directory = temporaryDirectory(t);
const model = new Model();
const store = await open(directory, [], { eraseSeconds: 0 });
t.teardown(() => store.close());
await write(store, { node: NODE_RECORD });
await model.append(store, Array(40).fill(entry(1, new Uint8Array(100_000))), 0, 'large');

t.test('Backup: holds the store as of one batch, while writes and sweeps continue', async (t) => {
  const target = join(temporaryDirectory(t), 'new/backup');
  const random = new SeededRandom(1, 'backup');
  for (let i = 0; i < 30; i++) await write(store, { changes: model.randomChanges(store, random) });
  const [{ contents, totals }, source] = [model, store.snapshot()];
  const next = async (): Promise<Buffer> => {
    await write(store, { changes: model.randomChanges(store, random) });
    await store.tick();
    return source.next();
  };
  const percents: number[] = [];
  const summary = await writeBackup(
    target,
    () => ({ ...source, next }),
    ({ percent }) => percents.push(percent),
  );
  t.match(summary, { channels: totals.channels, messages: totals.entries });
  t.ok(percents.length > 2 && percents[0] < 50 && percents.at(-1)! > 90, percents.join());
  t.match(await verifyStore(target), { damage: null, summary: { format: 2, diskId: NODE_RECORD.diskId } });
  t.strictSame(await reopen(target), { wasDamaged: false, channels: contents });
});

t.test('Backup: erasing waits for a snapshot and then continues', async (t) => {
  await model.append(store, [entry(1, 'a secret')], 0, 'secrets');
  const source = store.snapshot();
  await model.append(store, [], 1, 'secrets');
  await maintain(store);
  await source.close();
  await maintain(store);
  t.notOk(holdsText(directory, 'a secret'));
});

t.test('Backup: refuses a target that is not empty, and accepts an empty one', async (t) => {
  const target = temporaryDirectory(t);
  await t.resolves(store.backup(target, () => undefined));
  await t.rejects(
    store.backup(target, () => undefined),
    /it contains "db"; use a new or empty directory/,
  );
  await t.rejects(
    store.backup(directory, () => undefined),
    /it contains "db"/,
  );
  writeFileSync(join(target, 'file'), '');
  await t.rejects(
    store.backup(join(target, 'file'), () => undefined),
    /ENOTDIR/,
  );
});

t.test('Backup: fails and leaves nothing behind if a page is lost or altered on its way', async (t) => {
  for (const fault of ['lost', 'altered']) {
    const target = temporaryDirectory(t);
    const source = store.snapshot();
    let pages = 0;
    const next = async (): Promise<Buffer> => {
      const page = await source.next();
      if (++pages !== 2) return page;
      return fault === 'lost' ? source.next() : page.fill(1, 5000, 5001);
    };
    await t.rejects(
      writeBackup(
        target,
        () => ({ ...source, next }),
        () => undefined,
      ),
      /failed its verification/,
    );
    t.strictSame(readdirSync(target), []);
  }
  t.equal(store.failure, null);
});
