/** Checks that a store erases removed records, and that it keeps working on a small disk. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { SeededRandom } from '../../src/sim/world/random.js';
import { RecordSizes } from '../../src/storage/record-sizes.js';
import { missing } from '../missing.js';
import { NODE } from '../program.js';
import { entry, filesIn, Model, open, reopen, temporaryDirectory, write } from './stores.js';

const SECRET = 'the text of a removed message';
const UNSHARE = ['--user', '--map-root-user', '--mount'];

/** The lock files are not read, because closing one would release this process's lock. */
const holdsSecret = (directory: string): boolean =>
  filesIn(directory).some((name) => !name.endsWith('LOCK') && readFileSync(join(directory, name)).includes(SECRET));

const filler = (mebibytes: number) => Array.from({ length: mebibytes * 16 }, () => entry(1, new Uint8Array(65_536)));

for (const [place, mebibytes] of [
  ['the log', 0],
  ['a table', 24],
] as const) {
  for (const restarts of [false, true]) {
    t.test(
      `LevelStore: erases a removed record from ${place} ${restarts ? 'after a restart' : 'when it is due'}`,
      async (t) => {
        const directory = temporaryDirectory(t);
        const model = new Model();
        let store = await open(directory, [], { eraseSeconds: restarts ? 600 : 0 });
        await write(store, model.batch([entry(1, SECRET), entry(2)]));
        for (let written = 0; written < mebibytes; written += 4) await write(store, model.batch(filler(4)));
        await write(store, model.batch([], 1));
        if (restarts) {
          await store.tick();
          await store.close();
          t.ok(holdsSecret(directory), 'the record is not erased before that is due');
          store = await open(directory);
        }
        // The first tick may only join one that the store's timer began before the removal.
        await store.tick();
        await store.tick();
        await store.close();
        t.notOk(holdsSecret(directory));
        t.equal((await reopen(directory)).records.length, model.records.size);
      },
    );
  }
}

t.test('LevelStore: on a 48 MiB disk', { skip: missing('unshare', ...UNSHARE, 'true') }, async (t) => {
  const child = join(NODE, '../test/storage/small-disk.js');
  const script = 'mount -t tmpfs -o size=48m none "$2" && exec "$0" "$1" "$2"';
  const output = execFileSync('unshare', [...UNSHARE, 'sh', '-c', script, NODE, child, temporaryDirectory(t)]);
  const { expiry, largeWrite, failedCompaction, noRoom } = JSON.parse(output.toString());
  t.strictSame(expiry, { resumed: 6, isEmptied: true, failure: null, isComplete: true }, 'expiry frees the disk');
  t.match(
    largeWrite,
    { failure: /No space left for a write.*enlarge the disk/, isComplete: true },
    'a write that does not fit leaves room for the next start',
  );
  t.strictSame(failedCompaction, { isComplete: true, isDeleted: true }, 'a start deletes unfinished tables');
  t.strictSame(noRoom, { warnings: 1, isErased: true, failure: null }, 'a compaction waits for room');
});

t.test('RecordSizes: returns the size of each removed record, also if an ID is used again', async (t) => {
  const random = new SeededRandom(1, 'sizes');
  const sizes = new RecordSizes();
  const stored: { id: number; size: number }[] = [];
  let wrong = 0;
  for (let step = 0; step < 20_000; step++) {
    if (stored.length === 0 || random.between(0, 1) < 0.6) {
      stored.push({ id: (stored.at(-1)?.id ?? 0) + 1, size: step + 1 });
      sizes.add(stored.at(-1)!.id, step + 1);
      continue;
    }
    const at = step % 2 === 0 ? -1 : Math.floor(random.between(0, stored.length));
    const [{ id, size }] = stored.splice(at, 1);
    if (sizes.remove(id) !== size) wrong++;
  }
  t.equal(wrong, 0);
  t.equal(
    sizes.bytes,
    stored.reduce((sum, { size }) => sum + size, 0),
  );
});
