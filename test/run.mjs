/**
 * Runs the compiled tests of the given files and folders (by default all) and prints TAP. `tap run` would do the same,
 * but it adds a module loader to every process, which makes the suite take about a third longer.
 */
import { readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import t from 'tap';

// Test processes run in parallel, so V8's background threads only compete with them. build/node adds more flags.
const FLAGS = ['--enable-source-maps', '--single-threaded'];
const FILE_TIMEOUT_MS = 600_000;
/** These folders have only short tests. They run last, so that no core is idle while a long test finishes. */
const LAST = /^test\/(core|wire|config)\//;

/** These tests add a network interface, which makes Chromium abort its requests, so they run after the browser tests. */
const CHANGES_NETWORK = /(kubernetes|seed-resolution)\.test\.ts$/;

function testsIn(path) {
  if (path.endsWith('.ts')) return [path];
  const names = readdirSync(path, { recursive: true }).filter((name) => name.endsWith('.test.ts'));
  return names.sort().map((name) => join(path, name));
}

const files = (process.argv.length > 2 ? process.argv.slice(2) : ['test']).flatMap(testsIn);
files.sort((a, b) => LAST.test(a) - LAST.test(b) || CHANGES_NETWORK.test(a) - CHANGES_NETWORK.test(b));

t.setTimeout(0);
t.jobs = 4;
for (const file of files) {
  const args = [...FLAGS, join('build', file.replace(/\.ts$/, '.js'))];
  const env = { ...process.env, TAP_TIMEOUT: String(FILE_TIMEOUT_MS / 1000) };
  t.spawn(resolve('build/node'), args, { env, buffered: true, timeout: FILE_TIMEOUT_MS }, file);
}
