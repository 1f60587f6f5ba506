/** Builds release 0.1.0 from the git history, so that tests can run it beside the current code. */

import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { missing } from '../missing.js';
import { NODE } from '../program.js';

const COMMIT = 'dd18a2449c03b6a3972caab4e1a8b8d78e05a389';

export const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url));
/** The folder is inside node_modules, so the baseline resolves its dependencies to those of the checkout. */
const CACHE = join(CHECKOUT, 'node_modules/.cache');
export const BASELINE = join(CACHE, `baseline-${COMMIT.slice(0, 7)}`);

const GIT = ['-C', CHECKOUT];

/** The reason to skip the upgrade tests: a shallow clone or a source archive does not contain the commit. */
export const baselineMissing = missing('git', ...GIT, 'cat-file', '-e', `${COMMIT}^{commit}`);

/** Builds the baseline unless it is cached, and returns the path of its command-line entry point. */
export function buildBaseline(): string {
  const main = join(BASELINE, 'dist/main.js');
  if (existsSync(main)) return main;
  mkdirSync(CACHE, { recursive: true });
  // Test files run in parallel, so each one builds in its own folder and the first rename wins.
  const folder = mkdtempSync(`${BASELINE}-`);
  try {
    const paths = ['package.json', 'tsconfig.json', 'src', 'lua', 'proto', 'docs/lua.md'];
    const archive = execFileSync('git', [...GIT, 'archive', COMMIT, ...paths], { maxBuffer: 64 * 2 ** 20 });
    execFileSync('tar', ['-x', '-f', '-'], { cwd: folder, input: archive });
    execFileSync(NODE, ['src/bundle.mjs'], { cwd: folder, env: { PATH: process.env.PATH } });
    renameSync(folder, BASELINE);
  } catch (error) {
    if (!existsSync(main)) throw error;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  return main;
}
