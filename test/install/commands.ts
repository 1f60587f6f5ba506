/** Runs commands as a user would, outside the checkout. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Test } from 'tap';

export const root = fileURLToPath(new URL('../..', import.meta.url));

/** A user's environment: without tap's loaders and without the variables that `npm run` sets for this checkout. */
const EXCLUDED = /^(npm_(?!config_(registry|cache|cafile)$)|NODE_OPTIONS|_?TAP)/;
export const env = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !EXCLUDED.test(name))),
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
  npm_config_fund: 'false',
};

export async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(command, args, { cwd, env })).stdout.trim();
}

export function temporaryFolder(t: Test): string {
  const folder = mkdtempSync(join(tmpdir(), 'lumesh-install-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** Clones the last commit without its history, which every installation from the clone would copy again. */
export async function cloneLastCommit(t: Test): Promise<string> {
  const clone = temporaryFolder(t);
  await run(clone, 'git', 'clone', '--quiet', '--depth=1', pathToFileURL(root).href, '.');
  return clone;
}
