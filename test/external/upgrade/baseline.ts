/** Builds earlier releases from the git history, so that tests can run them beside the current code. */

import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { missing } from '../../support/missing.js';
import { NODE } from '../../support/program.js';

export const COMMITS = {
  '0.1.0': 'dd18a2449c03b6a3972caab4e1a8b8d78e05a389',
  '0.2.0': '50a59d6801b8013d54ec78409ca29010fed4118d',
  '0.3.0': 'fddc799a2a2bfecf0e9c3214ab812300a9918c9f',
  '0.4.0': 'c5f6583fde5e214d661a00a929e47809d9941f6f',
  '0.5.0': '521cd71d68825681c4ef988f60f0c6908f547070',
  '0.5.1': 'bd6251377da43abff7c47ac2a619c9ea42b44d38',
  '0.6.0': 'c3af9db32318a592ef17766f7f4c091e31a6edec',
  '0.7.0': '060a7550b004051a4e844e0855b52797954e6b6c',
  '0.8.0': 'c24fada3a793cff765c7bfe9bd72fa7421cccc5c',
  '0.9.0': '8b69ecca17c6c023c24703d844a803b1d7634686',
  '0.10.0': '4d0fdd6bbdffa5e8872e47cb90b487c4c088c421',
  '0.11.0': 'a56a5f5b8b9cad42463978e86e7e7666a77a3081',
  '0.12.0': '8e82c10648f6d0aff610568b85fd245880b56e6e',
  '0.13.0': '4a66c3cb9b9c74f65aca0d1f8b2dcc1bb1da0100',
  '0.14.0': '1c4447ed376527fea24f28f23177c8140e40d76d',
  '0.15.0': '2c3c7a9e926b5884e11e74573aad6137cb2c74cb',
};

export type Release = keyof typeof COMMITS;
/** All releases, oldest first. */
export const RELEASES = Object.keys(COMMITS) as Release[];

export const CHECKOUT = fileURLToPath(new URL('../../..', import.meta.url));
/** The folder is inside node_modules, so a release resolves its dependencies to those of the checkout. */
const CACHE = join(CHECKOUT, 'node_modules/.cache');

const GIT = ['-C', CHECKOUT];

/** The reason to skip the upgrade tests: a shallow clone or a source archive does not contain the oldest release. */
export const baselineMissing = missing('git', ...GIT, 'cat-file', '-e', `${COMMITS['0.1.0']}^{commit}`);

/** Returns the path of a release's Lua reference, relative to its root. */
export const luaReferenceOf = (release: Release): string =>
  release === '0.1.0' ? 'docs/lua.md' : 'docs/reference/lua.md';

/** Builds a release unless it is cached, and returns the path of its command-line entry point. */
export function buildBaseline(release: Release = '0.1.0'): string {
  const commit = COMMITS[release];
  const root = join(CACHE, `baseline-${commit.slice(0, 7)}`);
  const main = join(root, 'dist/main.js');
  if (existsSync(main)) return main;
  mkdirSync(CACHE, { recursive: true });
  // Test files run in parallel, so each one builds in its own folder and the first rename wins.
  const folder = mkdtempSync(`${root}-`);
  try {
    const archive = execFileSync('git', [...GIT, 'archive', commit], { maxBuffer: 64 * 2 ** 20 });
    execFileSync('tar', ['-x', '-f', '-'], { cwd: folder, input: archive });
    // Releases up to 0.4.0 have the build script in src/.
    const script = existsSync(join(folder, 'scripts')) ? 'scripts/bundle.mjs' : 'src/bundle.mjs';
    execFileSync(NODE, [script], { cwd: folder, env: { PATH: process.env.PATH } });
    renameSync(folder, root);
  } catch (error) {
    if (!existsSync(main)) throw error;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  return main;
}
