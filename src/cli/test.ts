/** `lumesh test`: finds an application's Lua tests and runs them. */
import { readdirSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Origins } from '../config/load.js';
import { runTests } from '../testing/runner.js';
import { CommandError, EXIT } from './exit.js';

export interface TestOptions {
  readonly filter?: string;
  readonly timeout: number;
}

/** Without `paths`, runs the tests in the `test` directory next to the configuration file. */
export async function test(
  paths: readonly string[],
  origins: Origins,
  { filter = '', timeout }: TestOptions,
  print: (text: string) => void,
): Promise<void> {
  const roots = paths.length > 0 ? paths : [join(dirname(origins.file ?? '.'), 'test')];
  const files = [...new Set(roots.flatMap(findTests))];
  const { passed, failed, skipped } = await runTests(files, { origins, filter, timeoutSeconds: timeout }, print);
  if (failed > 0) throw new CommandError(EXIT.refused, `${failed} of ${passed + failed} tests failed`);
  if (passed + skipped === 0) throw new CommandError(EXIT.usage, `no test name contains "${filter}"`);
}

function findTests(path: string): string[] {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined)
    throw new CommandError(EXIT.usage, `cannot find tests: ${path} does not exist; lumesh init writes an example`);
  if (!stats.isDirectory()) {
    if (path.endsWith('.lua')) return [path];
    throw new CommandError(EXIT.usage, `${path} is not a Lua file; to select a configuration file, use --config`);
  }
  const names = testsBelow(path);
  if (names.length === 0)
    throw new CommandError(EXIT.usage, `cannot find tests: no file name in ${path} ends with _test.lua`);
  return names.sort();
}

/** Skips node_modules, where the lumesh package has its own tests and may link back to this directory. */
function testsBelow(directory: string): string[] {
  return readdirSync(directory).flatMap((name) => {
    const path = join(directory, name);
    if (name.endsWith('_test.lua')) return [path];
    return name !== 'node_modules' && statSync(path, { throwIfNoEntry: false })?.isDirectory() ? testsBelow(path) : [];
  });
}
