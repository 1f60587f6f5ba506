/**
 * Runs the compiled test files under the given folders (by default all) and prints TAP. `tap run` would do the same,
 * but it adds a module loader to every process, which makes the suite take about a third longer.
 */
import { readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import t from 'tap';

// Test processes are short-lived and run in parallel, so V8's background optimization costs more than it saves.
const FLAGS = ['--enable-source-maps', '--interrupt-budget=1000000', '--single-threaded'];
const FILE_TIMEOUT_MS = 300_000;

const folders = process.argv.length > 2 ? process.argv.slice(2) : ['test'];
const files = folders
  .flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, name)))
  .filter((path) => path.endsWith('.test.ts'))
  .sort();

t.setTimeout(0);
t.jobs = 4;
for (const file of files) {
  const args = [...FLAGS, join('build', file.replace(/\.ts$/, '.js'))];
  const env = { ...process.env, TAP_TIMEOUT: String(FILE_TIMEOUT_MS / 1000) };
  t.spawn(resolve('build/node'), args, { env, buffered: true, timeout: FILE_TIMEOUT_MS }, file);
}
