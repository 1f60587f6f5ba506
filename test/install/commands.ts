/** Runs commands as a user would, outside the checkout. */
import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { temporaryDirectory } from '../support/directories.js';

export const root = fileURLToPath(new URL('../..', import.meta.url));

/** A user's environment: without tap's loaders and without the variables that `npm run` sets for this checkout. */
const EXCLUDED = /^(npm_(?!config_(registry|cache|cafile)$)|NODE_OPTIONS|_?TAP)/;
export const env = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !EXCLUDED.test(name))),
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
  npm_config_fund: 'false',
  npm_config_update_notifier: 'false',
  // Unlike `--no-compile`, this also applies to the build tools that pip installs.
  PIP_COMPILE: 'false',
  PIP_DISABLE_PIP_VERSION_CHECK: 'true',
};

export async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(command, args, { cwd, env })).stdout.trim();
}

/**
 * Returns a repository with the files of the last commit. It has no history, which every installation would copy. A shallow clone
 * does not work, because git fetches in an endless recursion when pip makes a partial clone of it.
 */
export async function copyLastCommit(t: Test): Promise<string> {
  const copy = temporaryDirectory(t);
  const git = (...args: string[]) => run(copy, 'git', ...args);
  await git('init', '--quiet');
  // The objects arrive in one pack, which later clones reuse without compressing the files again.
  await git('fetch', '--quiet', '--depth=1', '--no-tags', root, 'HEAD');
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@example.com'];
  const commit = await git(...author, 'commit-tree', '--no-gpg-sign', '-m', 'Copy', 'FETCH_HEAD^{tree}');
  await git('reset', '--quiet', '--hard', commit);
  rmSync(join(copy, '.git/shallow'));
  return copy;
}
