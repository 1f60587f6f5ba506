/** Checks the size of LevelDB's manifest, and the memory that a large one needs, with both builds. */
import { join } from 'node:path';
import t from 'tap';
import { Model } from '../../storage/model.js';
import { entry, NODE_RECORD, open, write } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';
import { childRunner, PATCHED, PREBUILT, skip } from './builds.js';

const MIB = 1_048_576;
const runWith = childRunner('manifest-process');
const linuxOnly = { skip: skip || (process.platform !== 'linux' && 'needs Linux') };

for (const [name, build] of Object.entries({ patched: PATCHED, prebuilt: PREBUILT }))
  t.test(`Manifest: a large one needs little memory with the ${name} LevelDB`, { skip }, async (t) => {
    const directory = temporaryDirectory(t);
    const store = await open(join(directory, 'data'));
    await write(store, { node: NODE_RECORD });
    await new Model().append(store, [entry(1), entry(2)]);
    await store.close();
    // Reading the default size whole would take the process to about 780 MiB.
    const bytes = Number(process.env.MANIFEST_MIB ?? 40) * MIB;
    const { counts, isLogged, peakBytes } = runWith(build, 'useLargeManifest', directory, String(bytes));
    t.strictSame(counts, { exported: 2, data: 2, backup: 2, repaired: 2, restored: 2, started: 2 });
    t.ok(isLogged, 'the start says why it takes longer');
    t.ok(peakBytes < 400 * MIB, `the process has used ${Math.round(peakBytes / MIB)} MiB`);
  });

t.test('Patched LevelDB: the manifest stays small', linuxOnly, async (t) => {
  const intact = { manifests: 1, value: '50' };
  t.strictSame(runWith(PATCHED, 'compactOften', temporaryDirectory(t)), { ...intact, isLimited: true });
  t.strictSame(runWith(PREBUILT, 'compactOften', temporaryDirectory(t)), { ...intact, isLimited: false });
});

t.test('Patched LevelDB: keeps its manifest while it cannot write a shorter one', linuxOnly, async (t) => {
  const runIf = (obstacle: string) => runWith(PATCHED, 'compactOften', temporaryDirectory(t), obstacle);
  t.strictSame(runIf('full'), { isLimited: true, manifests: 1, value: '50' }, 'the disk is full once');
  t.strictSame(runIf('blocked'), { isLimited: false, manifests: 2, value: '50' }, 'the file cannot be created');
});
