/** Tests run.mjs and ci-summary.mjs with the files in test/runner/fixtures, which are in the main suite's tree so that they share a process. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';

const fixture = (name: string) => `test/runner/fixtures/${name}.ts`;

function shell(command: string, env = {}) {
  const options = { shell: true, encoding: 'utf8', env: { PATH: process.env.PATH, ...env } } as const;
  const { status, stdout, stderr } = spawnSync(command, options);
  return { status, stdout, stderr, lastLine: stdout.trimEnd().split('\n').at(-1) };
}

const run = (names: string[], options = '', env = {}) =>
  shell(`node test/run.mjs --no-build --jobs 1 ${names.map(fixture).join(' ')} ${options}`, env);

t.test('Test runner: prints one line for a passing file, and counts tests instead of assertions', async (t) => {
  const { status, stdout } = run(['passes']);
  t.equal(status, 0);
  t.match(stdout, /^\[1\/1\] ok {3}test\/runner\/fixtures\/passes\.ts \(2 passed, [\d.]+ s\)\n\n2 passed, 0 failed\n$/);
});

for (const [mode, options] of Object.entries({ 'a shared process': '', 'separate processes': '--isolate' })) {
  t.test(`Test runner: in ${mode}, ends with the failures and the commands that repeat them`, async (t) => {
    const { status, stdout, lastLine } = run(['fails', 'throws', 'passes'], options, { SEED: '7' });
    t.strictSame([status, lastLine], [1, '3 passed, 2 failed']);
    const summary = stdout.slice(stdout.indexOf('\nFAILED'));
    t.notMatch(summary, /^\[\d/m, 'no progress follows');
    t.match(
      summary,
      /nested > should be equivalent strictly[\s\S]*- +"wanted",\s+\+ +"found"[\s\S]*fixtures\/fails\.ts:4/,
    );
    t.match(summary, /thrown on import[\s\S]*Repeat: SEED=7 node test\/run\.mjs test\/runner\/fixtures\/throws\.ts\n/);
    const [, command] = /Repeat: (.*fails\.ts.*)/.exec(summary)!;
    t.equal(shell(`${command} --no-build`).lastLine, '0 passed, 1 failed', 'the command runs only the failed test');
  });

  t.test(`Test runner: in ${mode}, an uncaught error fails only the running test`, async (t) => {
    const { status, stdout, lastLine } = run(['throws-later', 'passes'], options);
    t.strictSame([status, lastLine], [1, '3 passed, 2 failed']);
    t.match(stdout, /FAILED \S+throws-later\.ts: throws in a timer\n +thrown in a timer/);
    t.match(stdout, /FAILED \S+throws-later\.ts: leaves a rejection unhandled\n +nested > never handled/);
  });

  t.test(`Test runner: in ${mode}, reports skips at any depth without failing`, async (t) => {
    const { status, stdout, lastLine } = run(['skips', 'skips-all', 'passes'], options);
    t.strictSame([status, lastLine], [0, '3 passed, 0 failed']);
    t.match(stdout, '3 skipped:');
    t.match(stdout, 'skips.ts: outer > inner (redis-server is not installed)');
    t.match(stdout, 'skips-all.ts: all tests (no namespaces)');
  });

  t.test(`Test runner: in ${mode}, a crash is a failure, and the remaining files still run`, async (t) => {
    const { status, stdout, lastLine } = run(['crashes', 'passes'], options);
    t.strictSame([status, lastLine], [1, '3 passed, 1 failed']);
    t.match(stdout, /FAILED \S+crashes\.ts.*\n.*ended by SIGKILL after the test "passes"\.\n +last words\n/);
  });

  t.test(`Test runner: in ${mode}, an exit with code 0 during a test is a failure`, async (t) => {
    const { status, stdout } = run(['exits', 'passes'], options);
    t.equal(status, 1);
    t.match(stdout, /ok {3}\S+passes\.ts[\s\S]*FAILED \S+exits\.ts/);
  });

  t.test(`Test runner: in ${mode}, a crash after the last test is a failure`, async (t) => {
    const { status, stdout, lastLine } = run(['fails-at-exit', 'passes'], options);
    t.strictSame([status, lastLine], [1, '3 passed, 1 failed']);
    t.match(stdout, /ended by SIGKILL.*\n +Repeat: .*fails-at-exit\.ts/);
  });
}

t.test('Test runner: an error before the first test ends the process, although a timer is active', async (t) => {
  const { status, stdout } = run(['throws-in-setup']);
  t.equal(status, 1);
  t.match(stdout, /exited with code 1[\s\S]*thrown in the setup/);
});

t.test('Test runner: ends a process that hangs, and reports a failure', async (t) => {
  const { status, stdout, lastLine } = run(['hangs'], '--timeout 2');
  t.strictSame([status, lastLine], [1, '0 passed, 1 failed']);
  t.match(stdout, 'printed nothing for 2 s');
});

t.test('Test runner: a test that waits forever fails only its own file of a shared process', async (t) => {
  const { status, stdout } = run(['waits', 'passes'], '--timeout 10');
  t.equal(status, 1);
  t.match(stdout, /ok {3}\S+passes\.ts \(2 passed[\s\S]*FAILED \S+waits\.ts/);
});

t.test('Test runner: an interrupted run ends with its failures and the file that was running', async (t) => {
  const args = ['test/run.mjs', '--no-build', '--jobs', '1', '--isolate', ...['fails', 'hangs', 'passes'].map(fixture)];
  const runner = spawn(process.execPath, args, { env: { PATH: process.env.PATH } });
  runner.stdout.once('data', () => runner.kill('SIGINT'));
  let stdout = '';
  runner.stdout.on('data', (text) => {
    stdout += text;
  });
  t.strictSame(await once(runner, 'close'), [1, null]);
  t.match(stdout, /FAILED \S+fails\.ts[\s\S]*FAILED \S+hangs\.ts.*\n.*was interrupted[\s\S]*\n1 passed, 2 failed\n$/);
});

t.test('Test runner: --grep runs only the matching tests, and --verbose prints their assertions', async (t) => {
  const { status, stdout, lastLine } = run(['passes', 'fails'], '--grep second --verbose');
  t.strictSame([status, lastLine], [0, '1 passed, 0 failed']);
  t.match(stdout, '# Subtest: nested');
  t.notMatch(stdout, 'skipped:');
});

t.test('Test runner: --grep fails if no test matches', async (t) => {
  t.match(run(['passes'], '--grep absent'), { status: 1, stderr: 'no test matches --grep absent' });
});

t.test('Test runner: refuses an unknown file, suite or option', async (t) => {
  t.match(run(['absent']), { status: 1, stderr: 'absent.ts does not exist' });
  t.match(run([], '--suite slw'), { status: 1, stderr: 'unknown suite "slw"; expected one of: main, slow' });
  t.match(run(['passes'], '--jobs 0'), { status: 1, stderr: '--jobs must be a positive integer' });
  t.match(run(['passes'], '--fast'), { status: 1, stderr: "Unknown option '--fast'" });
});

t.test('Test runner: does not run the last build if the new build fails', async (t) => {
  const folder = t.testdir({ npm: '#!/bin/sh\nexit 1\n' });
  chmodSync(join(folder, 'npm'), 0o755);
  const result = shell(`'${process.execPath}' test/run.mjs ${fixture('passes')}`, { PATH: folder });
  t.match(result, { status: 1, stdout: /^$/, stderr: /no tests were run/ });
});

t.test('CI summary: adds up the runs, and counts skips and failed commands as failures', async (t) => {
  const file = join(t.testdir(), 'results');
  const summarize = (failedCommand = '') => shell(`node test/runner/ci-summary.mjs '${file}' ${failedCommand}`);
  run(['passes'], `--results '${file}'`);
  t.match(summarize(), { status: 0, lastLine: /^2 passed, 0 failed$/ });
  t.match(summarize('lint'), { status: 1, stdout: 'This command failed: lint', lastLine: /^2 passed, 1 failed$/ });
  run(['skips'], `--results '${file}'`, { TEST_ENGINE: 'ws' });
  t.match(summarize(), { status: 1, lastLine: /^3 passed, 1 failed$/ }, 'the fallback may skip only for its engine');
  run(['skips', 'fails'], `--results '${file}'`);
  t.match(summarize('test'), { status: 1, stdout: 'Repeat: ', lastLine: /^5 passed, 4 failed$/ });
});
