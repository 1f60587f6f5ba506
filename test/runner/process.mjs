/** Runs test files in a child process, and turns its TAP output into a result for each file. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { Parser } from 'tap-parser';
import { addTest, collectPoints, emptyResult, repeatCommand } from './results.mjs';

/** build.mjs writes this script, which starts Node.js with the V8 flags for tests. Windows cannot run it. */
const NODE = process.platform === 'win32' ? process.execPath : resolve('build/node');
// Test processes run in parallel, so V8's background threads only compete with them.
const FLAGS = ['--single-threaded', '--enable-source-maps'];
/** A shared process runs for long enough that a larger heap pays off, by about 10% of its CPU time. */
const SHARED_FLAGS = ['--min-semi-space-size=48', '--max-semi-space-size=48', '--initial-old-space-size=384'];
/** tap's own limit for a whole process. It cannot end a test that blocks the event loop. */
const TAP_TIMEOUT_SECONDS = 1200;
/** The time that a process has to exit after SIGALRM, and that its children have to close its pipes after it has exited. */
const GRACE_MS = 3000;
const MAX_STDERR_CHARACTERS = 8000;

/** Writes the output of a new process to `parser`. Resolves with a description of how it ended, and the end of its stderr. */
async function execute(args, parser, { grep, timeoutSeconds, verbose, signal: interruption }) {
  const env = { ...process.env, TAP: '1', TAP_TIMEOUT: String(TAP_TIMEOUT_SECONDS), TAP_GREP: grep };
  const child = spawn(NODE, [...FLAGS, ...args], { env, stdio: ['ignore', 'pipe', 'pipe'] });
  const closed = new Promise((resolve) => child.once('close', resolve));
  let reason;
  const end = (why) => {
    reason ??= why;
    // On SIGALRM, tap lists the open handles and exits.
    if (process.platform !== 'win32') child.kill('SIGALRM');
    setTimeout(() => child.kill('SIGKILL'), GRACE_MS).unref();
  };
  const watchdog = setTimeout(end, timeoutSeconds * 1000, `printed nothing for ${timeoutSeconds} s and was ended`);
  const interrupt = () => end('was interrupted');
  interruption.addEventListener('abort', interrupt);
  const lines = [];
  createInterface({ input: child.stdout }).on('line', (line) => {
    watchdog.refresh();
    if (verbose) lines.push(line);
    parser.write(`${line}\n`);
  });
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text) => {
    process.stderr.write(text);
    stderr = (stderr + text).slice(-MAX_STDERR_CHARACTERS);
  });
  const [code, signal] = await once(child, 'exit');
  // A process that a test has left behind can keep the pipes open.
  await Promise.race([closed, delay(GRACE_MS, undefined, { ref: false })]);
  child.stdout.destroy();
  child.stderr.destroy();
  clearTimeout(watchdog);
  interruption.removeEventListener('abort', interrupt);
  if (verbose) console.log(lines.join('\n'));
  const exit = signal ? `was ended by ${signal}` : `exited with code ${code}`;
  return { exit: reason ?? exit, isClean: code === 0 && !reason, stderr };
}

/**
 * Calls `onResult` for each file as soon as it has ended. If the process crashes or hangs, that is a failure of the current file,
 * and the remaining files run in a new process.
 */
export async function runFiles(files, options) {
  if (options.signal.aborted) return;
  const isShared = files.length > 1;
  const remaining = [...files];
  let result = emptyResult(files[0]);
  let startedAt = performance.now();
  let hasFailed = false;
  let lastTest;
  const finishFile = (ms = performance.now() - startedAt) => {
    hasFailed ||= result.failures.length > 0;
    options.onResult({ ...result, seconds: ms / 1000 });
    remaining.shift();
    // An error after the last file of a shared process is reported as a second result of that file.
    result = emptyResult(remaining[0] ?? files.at(-1));
    startedAt = performance.now();
    lastTest = undefined;
  };

  const parser = new Parser();
  // Tests print to the terminal with console.log.
  parser.on('extra', (text) => options.verbose || process.stdout.write(text));
  collectPoints(parser, (point, depth) => {
    if (depth === (isShared ? 1 : 0)) {
      addTest(result, point);
      lastTest = point.name;
    }
    if (!isShared || depth > 0) return;
    const isFile = point.name === remaining[0];
    // tap reports an error that it cannot assign to a test, such as a late exception, at the top level.
    if (!point.ok && (!isFile || result.failures.length === 0)) addTest(result, point);
    if (isFile) finishFile(point.time ?? undefined);
  });

  const args = isShared
    ? [...SHARED_FLAGS, 'build/test/shared-process.js', ...files]
    : [`build/${files[0].replace(/\.ts$/, '.js')}`];
  const { exit, isClean, stderr } = await execute(args, parser, options);
  parser.end();
  const { ok, plan } = parser.results;
  const isComplete = isShared ? remaining.length === 0 : plan.start !== null && !parser.syntheticPlan;
  // A failed test explains the exit code 1, and nothing else.
  const isExplained = (hasFailed || result.failures.length > 0) && exit === 'exited with code 1';
  // The file that failed may have ended the shared process, so the next one is not blamed unless it fails in a new process too.
  const hasBegun = lastTest !== undefined || result.failures.length > 0;
  if (!isComplete && hasFailed && !hasBegun && !options.signal.aborted) return runFiles(remaining, options);
  if (!isComplete || !((isClean && ok) || isExplained)) {
    const position = lastTest ? `after the test "${lastTest}"` : 'before a test of this file ended';
    const when = isComplete ? 'after its tests' : position;
    const details = `The process ${exit} ${when}.\n${stderr}`.trim();
    const command = repeatCommand(isComplete ? files : [result.file]);
    result.failures.push({ name: 'the process failed', details, command });
  } else if (!isShared && plan.skipAll) {
    result.skips.push({ name: 'all tests', reason: plan.skipReason || 'the file has no tests' });
  }
  if (remaining.length > 0 || result.failures.length > 0) finishFile();
  if (remaining.length > 0) await runFiles(remaining, options);
}
