/** Checks backups of a running store. */
import { deepStrictEqual } from 'node:assert';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { SeededRandom } from '../../src/sim/world/random.js';
import { encodePage, writeBackup, writeBackupGroup } from '../../src/storage/offline/backup.js';
import { verifyStore } from '../../src/storage/offline/verify.js';
import { temporaryDirectory } from '../support/directories.js';
import { Model } from './model.js';
import { entry, filesIn, holdsText, maintain, NODE_RECORD, open, reopen, write } from './stores.js';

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
  const verified: object[] = [];
  const summary = await writeBackup(
    target,
    () => ({ ...source, next }),
    ({ percent }) => percents.push(percent),
    (step) => verified.push(step),
  );
  t.strictSame(verified.at(-1), { part: 'records', percent: 100 });
  t.match(summary, { channels: totals.channels, messages: totals.entries });
  t.ok(percents.length > 2 && percents[0] < 50 && percents.at(-1)! > 90, percents.join());
  t.match(await verifyStore(target), { damage: null, summary: { format: 3, diskId: NODE_RECORD.diskId } });
  // tap takes seconds to compare megabytes of payloads.
  deepStrictEqual(await reopen(target), { wasDamaged: false, channels: contents });
});

t.test('Backup: has the other files of the data directory, but none that concern only the original', async (t) => {
  const target = temporaryDirectory(t);
  const files = {
    'revocations.json': '{}',
    'lumesh.bypassed': '',
    'set-aside/1.jsonl': 'a line\n'.repeat(100_000),
    'damaged/1/db/000003.log': 'a log',
  };
  for (const [path, text] of Object.entries({ ...files, 'lumesh.owner': 'x', 'revocations.json.new': '{' })) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  t.match(await store.backup(target, () => undefined), { hasOtherFiles: true });
  const others = filesIn(target).filter((path) => !/^(db\/|lumesh.(format|marker))/.test(path));
  t.strictSame(Object.fromEntries(others.map((path) => [path, readFileSync(join(target, path), 'utf8')])), files);
});

/** Returns a source that sends the store's records, and then `pages` in place of its other files. */
function withPages(...pages: Buffer[]) {
  const source = store.snapshot();
  const next = () => source.next().then((page) => (page[0] > 0 ? page : (pages.shift() ?? Buffer.alloc(0))));
  return () => ({ ...source, next });
}

t.test('Backup: reports that an earlier release has sent only its store', async (t) => {
  t.match(await writeBackup(temporaryDirectory(t), withPages(), () => undefined), { hasOtherFiles: false });
});

t.test('Backup: refuses a file that is incomplete or has a name outside the target', async (t) => {
  const page = (path: string, offset = 0) => encodePage([], { path, offset, data: Buffer.from('text') });
  for (const [pages, error] of [
    [[page('set-aside/../../outside')], /invalid name/],
    [[page('/absolute')], /invalid name/],
    [[page('db/CURRENT')], /invalid name/],
    [[page('file'), page('file', 8)], /a part of "file" was lost/],
    [[page('file').fill(0, 9, 10)], /"file" was altered/],
  ] as const) {
    const target = temporaryDirectory(t);
    await t.rejects(
      writeBackup(target, withPages(...pages), () => undefined),
      error,
    );
    t.strictSame(readdirSync(target), []);
  }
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
    /it contains "damaged"; use a new or empty directory/,
  );
  await t.rejects(
    store.backup(directory, () => undefined),
    /it contains "damaged"/,
  );
  writeFileSync(join(target, 'file'), '');
  await t.rejects(
    store.backup(join(target, 'file'), () => undefined),
    /ENOTDIR/,
  );
});

t.test('Backup: a group that fails leaves none of its finished parts behind', async (t) => {
  const target = temporaryDirectory(t);
  const group = writeBackupGroup(target, async (unfinished) => {
    mkdirSync(join(unfinished, 'worker-1'), { recursive: true });
    throw new Error('the second worker stopped');
  });
  await t.rejects(group, /the second worker stopped/);
  t.strictSame(readdirSync(target), []);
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

t.test('Backup: deletes what an interrupted command has left, also that of an earlier release', async (t) => {
  const target = temporaryDirectory(t);
  for (const folder of ['unfinished-backup-files', 'unfinished-backup/result/old', 'moved'])
    mkdirSync(join(target, folder), { recursive: true });
  writeFileSync(join(target, 'unfinished-backup/moving'), 'moved');
  await writeBackupGroup(target, async (result) => void mkdirSync(join(result, 'new'), { recursive: true }));
  t.strictSame(readdirSync(target), ['new']);
});
