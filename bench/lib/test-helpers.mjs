/** Gives the benchmarks access to the tests' helpers, which are written in TypeScript. */
import { execFileSync } from 'node:child_process';
import { statSync } from 'node:fs';

const ROOT = new URL('../..', import.meta.url);

/** Imports `test/NAME.ts`, after compiling the tests if that file has changed. */
export function importTestHelper(name) {
  const built = new URL(`build/test/${name}.js`, ROOT);
  const builtAt = statSync(built, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const changedAt = statSync(new URL(`test/${name}.ts`, ROOT)).mtimeMs;
  if (builtAt < changedAt) execFileSync(process.execPath, ['test/build.mjs'], { cwd: ROOT });
  return import(built);
}
