/** Compares the patched LevelDB with the one that npm installs. */
import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../../support/directories.js';
import { NODE } from '../../support/program.js';
import { childPath, childRunner, PATCHED, PREBUILT, skip } from './builds.js';

const runWith = childRunner('store-process');
const linuxOnly = { skip: skip || (process.platform !== 'linux' && 'needs Linux') };

t.test('Patched LevelDB: two properties identify the build', { skip }, async (t) => {
  t.strictSame(runWith(PATCHED, 'identify', temporaryDirectory(t)), ['off', '3']);
  t.strictSame(runWith(PREBUILT, 'identify', temporaryDirectory(t)), ['', '']);
});

t.test('Patched LevelDB: lookups do not rewrite tables', { skip }, async (t) => {
  t.equal(runWith(PATCHED, 'lookUp', temporaryDirectory(t)), 2);
  t.equal(runWith(PREBUILT, 'lookUp', temporaryDirectory(t)), 1, 'the prebuilt binary still needs the patch');
});

t.test('Patched LevelDB: a child process inherits no files', linuxOnly, async (t) => {
  t.strictSame(runWith(PATCHED, 'spawnChild', temporaryDirectory(t)), []);
  t.strictSame(runWith(PREBUILT, 'spawnChild', temporaryDirectory(t)), [
    'LOCK',
    'LOG',
    'MANIFEST-N',
    'N.log (deleted)',
  ]);
});

t.test(
  'Patched LevelDB: a failed write during a manual compaction does not crash the process',
  linuxOnly,
  async (t) => {
    const failWith = (env: NodeJS.ProcessEnv) => {
      // A core dump would go to the working directory.
      const cwd = temporaryDirectory(t);
      const { status, signal } = spawnSync(NODE, [childPath('store-process'), 'failDuringCompaction', cwd], {
        env,
        cwd,
      });
      return signal ?? status;
    };
    t.equal(failWith(PATCHED), 0);
    t.equal(failWith(PREBUILT), 'SIGSEGV');
  },
);

t.test('Patched LevelDB: each build opens the store that the other has written', { skip }, async (t) => {
  const directory = temporaryDirectory(t);
  runWith(PREBUILT, 'append', directory, 'first');
  t.strictSame(runWith(PATCHED, 'append', directory, 'second'), { entries: 50, offset: 7 });
  t.strictSame(runWith(PREBUILT, 'append', directory, 'third'), { entries: 100, offset: 7 });
});

t.test('LevelStore: recommends the patch once, when a store without it becomes large', { skip }, async (t) => {
  t.strictSame(runWith(PREBUILT, 'grow', temporaryDirectory(t)), [0, 1, 1]);
  t.strictSame(runWith(PATCHED, 'grow', temporaryDirectory(t)), [0, 0, 0]);
});

/** Copies the script and the packages that it needs, without a binary from an earlier run. */
function installation(t: Test) {
  const root = temporaryDirectory(t);
  for (const path of ['package.json', 'bin', 'node_modules/classic-level', 'node_modules/napi-macros'])
    cpSync(path, join(root, path), { recursive: true, filter: (name) => !name.endsWith('.node') });
  return {
    classicLevel: join(root, 'node_modules/classic-level'),
    patch: (env = {}) =>
      spawnSync(NODE, [join(root, 'bin/patch-leveldb.js')], { env: { ...process.env, ...env }, encoding: 'utf8' }),
  };
}

t.test('patch-leveldb: fails if the patch no longer applies', async (t) => {
  const { classicLevel, patch } = installation(t);
  const file = join(classicLevel, 'deps/leveldb/leveldb-1.20/db/db_impl.cc');
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll('have_stat_update', 'renamed'));
  t.match(patch(), { status: 1, stderr: /^lumesh: cannot patch LevelDB: .* exactly once in .*db_impl\.cc\n$/ });
});

t.test('patch-leveldb: names the required tools and installs nothing if the compiler is missing', async (t) => {
  const { classicLevel, patch } = installation(t);
  t.match(patch({ CXX: join(classicLevel, 'missing') }), { status: 1, stderr: /make and a C\+\+ compiler\n$/ });
  t.strictSame(readdirSync(join(classicLevel, 'build/Release')), []);
});
