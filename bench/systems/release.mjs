/** Builds an earlier release of lumesh from the git history, with the code that the upgrade tests use. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const BUILDER = new URL('../../build/test/upgrade/baseline.js', import.meta.url);

/** Resolves with the path of the release's `main.js`. The first call takes a few seconds, and the result is cached. */
export async function buildRelease(release) {
  if (!existsSync(BUILDER)) execFileSync(process.execPath, ['test/build.mjs'], { cwd: ROOT });
  const { buildBaseline } = await import(BUILDER);
  return buildBaseline(release);
}
