/**
 * Checks that the uWebSockets.js binaries in package-lock.json, which a third party repackages, are identical to the files
 * in the upstream tags. It covers every platform, including those that are not installed.
 *
 *   node scripts/verify-binaries.mjs [--write] [REPOSITORY]
 *
 * `--write` adds the hash of each verified package to package-lock.json if it is missing there.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

const { values, positionals } = parseArgs({ options: { write: { type: 'boolean' } }, allowPositionals: true });
const repository = positionals[0] ?? 'https://github.com/uNetworking/uWebSockets.js.git';
const BINARY_PACKAGE = /@uwsjs\/(\w+)-(\w+)-(\d+)$/;
/** Upstream names each binary after the ABI version of its Node.js release. */
const ABI_VERSIONS = { 18: 108, 20: 115, 22: 127, 23: 131, 24: 137, 26: 147 };

const folder = mkdtempSync(join(tmpdir(), 'lumesh-binaries-'));
/** @type {(program: string, ...args: string[]) => string} */
const run = (program, ...args) => execFileSync(program, args, { cwd: folder, encoding: 'utf8', stdio: 'pipe' }).trim();

/**
 * Returns the git object ID of a file in an upstream tag, or undefined if the tag has no such file.
 * @type {(tag: string, file: string) => string | undefined}
 */
function upstreamIdOf(tag, file) {
  if (!existsSync(join(folder, tag)))
    run('git', 'clone', '--bare', '--depth=1', '--filter=blob:none', '--branch', tag, '--', repository, tag);
  return run('git', '--git-dir', tag, 'ls-tree', tag, file).split(/\s/)[2];
}

/**
 * Returns why a package fails the check, or else the hash of its download.
 * @type {(path: string, locked: { version: string, integrity?: string, resolved?: string }) => { problem?: string, hash?: string }}
 */
function verify(path, { version, integrity, resolved }) {
  const [name, system, cpu, major] = BINARY_PACKAGE.exec(path);
  if (!(major in ABI_VERSIONS)) return { problem: `add Node.js ${major} to ABI_VERSIONS in this script` };
  const [packed] = JSON.parse(run('npm', 'pack', '--json', '--ignore-scripts', resolved ?? `${name}@${version}`));
  if (integrity !== undefined && packed.integrity !== integrity)
    return { problem: 'the download does not have the hash in package-lock.json' };
  run('tar', '-xzf', packed.filename, 'package/uws.node');
  // Upstream has no patch releases. The packages use that number for their own changes.
  const tag = `v${version.replace(/\d+$/, '0')}`;
  const file = `uws_${system}_${cpu}_${ABI_VERSIONS[major]}.node`;
  const expected = upstreamIdOf(tag, file);
  if (expected === undefined) return { problem: `${tag} has no ${file}` };
  const actual = run('git', 'hash-object', '--no-filters', 'package/uws.node');
  return actual === expected ? { hash: packed.integrity } : { problem: `the binary differs from ${file} in ${tag}` };
}

try {
  const lockfile = JSON.parse(readFileSync('package-lock.json', 'utf8'));
  const binaries = Object.entries(lockfile.packages).filter(([path]) => BINARY_PACKAGE.test(path));
  if (binaries.length === 0) throw new Error('package-lock.json lists no @uwsjs binary packages');
  for (const [path, locked] of binaries) {
    const { problem, hash } = verify(path, locked);
    if (values.write) locked.integrity ??= hash;
    const success = locked.integrity ? 'identical' : 'identical; add its hash to package-lock.json with --write';
    console.log(`${BINARY_PACKAGE.exec(path)[0]}@${locked.version}: ${problem ?? success}`);
    if (problem !== undefined) process.exitCode = 1;
  }
  if (values.write) writeFileSync('package-lock.json', `${JSON.stringify(lockfile, null, 2)}\n`);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
