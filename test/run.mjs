/**
 * Runs compiled tests and prints TAP. `tap run` would do the same, but it starts a process with a module loader for every file,
 * which takes much longer.
 *
 *   node test/run.mjs [--isolate] PATH…    the tests in these files and folders
 *   node test/run.mjs                      the tests of `npm test`
 *   node test/run.mjs --external           the tests of `npm run test:external`
 *
 * `--isolate` gives every file its own process, and `--list` prints the files of each process without running them.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, normalize, resolve } from 'node:path';
import { parseArgs } from 'node:util';

// Test processes run in parallel, so V8's background threads only compete with them. build/node adds more flags.
const FLAGS = ['--enable-source-maps', '--single-threaded'];
const PROCESS_TIMEOUT_MS = 600_000;
const MAX_FILES_PER_PROCESS = 15;

/** These tests run lumesh with other software: earlier releases, deployment tools, proxies, browsers and other languages. */
const EXTERNAL = [
  /^test\/(console|deploy|examples|upgrade)\//,
  /^test\/adapters\/(centrifuge\/(failover|gocent|libraries)|pusher\/(echo|java)|redis\/(clients|django-channels))\./,
  /^test\/adapters\/durable-streams\/(conformance|clients)\./,
  /^test\/api\/(nginx|openapi\/generated-client)\./,
  /^test\/(bench|gateway\/sse\/readers|library\/packed|net\/documented-proxies|processes\/streamed-response)\./,
];

/** Tests that mostly wait for other processes, so their files run in parallel, and tests of the test tools themselves. */
const OWN_PROCESS = /^test\/((deploy|examples|processes|upgrade)\/|[^/]+$)/;
/** A file whose text matches changes or measures the state of its process, so it cannot share one. */
const USES_PROCESS_STATE =
  /\bprocess\.(on|once|chdir|std\w+|memoryUsage|getActiveResourcesInfo|env\.\w+ =)\W|globalThis|setGlobal|\.prototype\.\w+ =|HeaderLimit|maxHeaderBytes|t\.plan\(0/;

/** The longest tests run first and the shortest last, so that no core is idle while a long test finishes. */
const FIRST = /^test\/(cli|sim|upgrade)\//;
const LAST = /^test\/(core|wire|config)\//;
/** These tests add a network interface, which makes Chromium abort its requests, so they run after the browser tests. */
const CHANGES_NETWORK = /(kubernetes|seed-resolution)\.test\.ts$/;

function testsIn(path) {
  if (path.endsWith('.ts')) return [normalize(path)];
  const names = readdirSync(path, { recursive: true }).filter((name) => name.endsWith('.test.ts'));
  return names.sort().map((name) => join(path, name));
}

function selectFiles(paths, external) {
  if (paths.length > 0) return paths.flatMap(testsIn);
  return testsIn('test').filter((file) => EXTERNAL.some((pattern) => pattern.test(file)) === external);
}

const canShare = (file) => !OWN_PROCESS.test(file) && !USES_PROCESS_STATE.test(readFileSync(file, 'utf8'));
const rankOf = (file) => 2 * LAST.test(file) + CHANGES_NETWORK.test(file) - FIRST.test(file);
const folderOf = (file) => file.split('/').slice(0, 2).join('/');

/** Returns the files of each process. Only files from the same folder of test/ share a process. */
function groupFiles(files, isolate) {
  const groups = [];
  const open = new Map();
  for (const file of files) {
    const isShared = !isolate && canShare(file);
    const group = isShared ? open.get(folderOf(file)) : undefined;
    if (group?.length < MAX_FILES_PER_PROCESS) group.push(file);
    else {
      groups.push([file]);
      if (isShared) open.set(folderOf(file), groups.at(-1));
    }
  }
  return groups.sort(([a], [b]) => rankOf(a) - rankOf(b));
}

async function run(groups) {
  const { default: t } = await import('tap');
  t.setTimeout(0);
  t.jobs = 4;
  const env = { ...process.env, TAP_TIMEOUT: String(PROCESS_TIMEOUT_MS / 1000) };
  for (const files of groups) {
    // .ci/run recognizes a shared process by its name.
    const [name, args] =
      files.length === 1
        ? [files[0], [join('build', files[0].replace(/\.ts$/, '.js'))]]
        : [`${files.length} files in ${folderOf(files[0])}`, ['build/test/shared-process.js', ...files]];
    t.spawn(resolve('build/node'), [...FLAGS, ...args], { env, buffered: true, timeout: PROCESS_TIMEOUT_MS }, name);
  }
}

const flag = { type: 'boolean', default: false };
const { values, positionals } = parseArgs({
  options: { external: flag, isolate: flag, list: flag },
  allowPositionals: true,
});
const groups = groupFiles(selectFiles(positionals, values.external), values.isolate);
if (values.list) for (const files of groups) console.log(files.join(' '));
else await run(groups);
