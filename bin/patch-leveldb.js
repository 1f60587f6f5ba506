/**
 * Compiles classic-level with the changes in leveldb-changes.js, which reduce LevelDB's disk writes and fix several bugs.
 * `lumesh storage patch-leveldb` runs this script. It needs no build of lumesh, so that Docker can cache its result.
 *
 * The binary goes to build/Release in the installed package, which prefers it to its prebuilt ones. An argument names another
 * folder, which a process can select with CLASSIC_LEVEL_PREBUILD.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { EDITS } from './leveldb-changes.js';

const BINARY = 'build/Release/classic_level.node';
const LEVELDB = 'deps/leveldb/leveldb-1.20';
/** Each compiler process needs up to 200 MB. */
const MAX_JOBS = 4;

class PatchError extends Error {}

/** Returns the folder of the package that the file `importer` loads under this name. */
const packageFolder = (name, importer) => dirname(createRequire(importer).resolve(`${name}/package.json`));

/** Returns the new text of each changed file, by its path in LevelDB's folder. */
function patchedSources(installed) {
  const sources = new Map();
  for (const { file, before, after, count } of EDITS) {
    const path = join(installed, LEVELDB, file);
    const source = sources.get(file) ?? (existsSync(path) ? readFileSync(path, 'utf8') : '');
    const parts = source.split(before);
    if (parts.length !== count + 1) {
      const expected = `${JSON.stringify(before)} exactly ${count === 1 ? 'once' : `${count} times`}`;
      throw new PatchError(`the patch is for classic-level 3.0.0, and expects ${expected} in ${path}`);
    }
    sources.set(file, parts.join(after));
  }
  return sources;
}

/** Runs the package's own build with the node-gyp that npm includes, and checks that the result loads. */
function compile(folder) {
  const prefix = resolve(process.execPath, '../..');
  // node-gyp downloads the headers of Node.js unless `nodedir` names their location.
  const headers = existsSync(join(prefix, 'include/node/node_api.h')) ? { npm_config_nodedir: prefix } : {};
  // `-w` hides the warnings about the package's own source.
  const env = { JOBS: String(Math.min(availableParallelism(), MAX_JOBS)), CXXFLAGS: '-w', ...headers, ...process.env };
  const options = { cwd: folder, env, stdio: ['ignore', 'ignore', 'inherit'] };
  if (spawnSync('npm exec --loglevel=error --call "node-gyp rebuild"', { ...options, shell: true }).status !== 0)
    throw new PatchError('the build failed; it needs npm, Python 3, make and a C++ compiler');
  if (spawnSync(process.execPath, ['--eval', `require('./${BINARY}')`], options).status !== 0)
    throw new PatchError('Node.js cannot load the new binary');
}

/** Builds in a copy, because package managers can share the installed files between projects. */
function build(installed, target) {
  const sources = patchedSources(installed);
  mkdirSync(dirname(target), { recursive: true });
  const copy = mkdtempSync(join(tmpdir(), 'lumesh-leveldb-'));
  try {
    const options = { recursive: true, dereference: true };
    for (const name of ['package.json', 'binding.gyp', 'binding.cc', 'deps'])
      cpSync(join(installed, name), join(copy, name), options);
    cpSync(packageFolder('napi-macros', join(installed, 'index.js')), join(copy, 'node_modules/napi-macros'), options);
    for (const [file, source] of sources) writeFileSync(join(copy, LEVELDB, file), source);
    console.log('Compiling LevelDB, which takes a minute or two.');
    compile(copy);
    // Overwriting the file would crash a node that has loaded it.
    cpSync(join(copy, BINARY), `${target}.new`);
    renameSync(`${target}.new`, target);
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

try {
  const installed = packageFolder('classic-level', import.meta.url);
  const target = resolve(process.argv[2] ?? installed, BINARY);
  build(installed, target);
  console.log(
    `Wrote ${target}\nRestart the nodes to use it. Repeat this command after you reinstall or upgrade lumesh.`,
  );
} catch (error) {
  if (!(error instanceof PatchError) && error.syscall === undefined) throw error;
  console.error(`lumesh: cannot patch LevelDB: ${error.message}`);
  process.exitCode = 1;
}
