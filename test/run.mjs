/**
 * Builds the current source and runs its tests. `tap run` starts a process with a module loader for every file, which takes
 * much longer.
 *
 *   node test/run.mjs PATH…                the tests in these files and folders
 *   node test/run.mjs                      the tests of `npm test`
 *   node test/run.mjs --suite NAME,…       the `slow`, `external` or `install` suite (suites.mjs), or several; paths narrow it
 *
 *   --grep PATTERN       runs only the top-level tests whose names match, and fails if there are none
 *   --isolate            gives every file its own process
 *   --jobs N             limits the number of processes that run at the same time
 *   --list               prints the files of each process without running them
 *   --no-build           uses the last build
 *   --record-durations   updates durations.json, by which the files are scheduled
 *   --results FILE       appends the result of each file as a line of JSON, for runner/ci-summary.mjs
 *   --timeout SECONDS    ends a process that prints nothing for this long; the default is 300, or 1200 with other suites
 *   --verbose            also prints the TAP output of each process, with every assertion and comment
 */
import { spawnSync } from 'node:child_process';
import { appendFileSync, existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { runAll } from './runner/pool.mjs';
import { runFiles } from './runner/process.mjs';
import { formatProgress, formatSummary, totalsOf } from './runner/report.mjs';
import { planStages, recordDurations } from './runner/schedule.mjs';
import { SUITES, selectFiles, suiteOf } from './suites.mjs';

/** Tests spend much of their time waiting, so this many processes run even on two cores. */
const MAX_JOBS = 4;

function exitWith(message) {
  console.error(message);
  process.exit(1);
}

function parseCommandLine() {
  const flag = { type: 'boolean', default: false };
  const text = { type: 'string' };
  const options = {
    suite: text,
    grep: text,
    jobs: text,
    results: text,
    timeout: text,
    isolate: flag,
    list: flag,
    verbose: flag,
    'no-build': flag,
    'record-durations': flag,
  };
  try {
    return parseArgs({ options, allowPositionals: true });
  } catch (error) {
    exitWith(`${error.message}\nThe comment at the top of test/run.mjs lists the options.`);
  }
}

function build() {
  const { status } = spawnSync('npm run --silent build:all', { shell: true, stdio: 'inherit' });
  if (status !== 0) exitWith('`npm run build:all` failed, so no tests were run');
}

/** Runs the stages in order, and the groups of a stage in parallel. Returns the result of each file. */
async function run(stages, jobs) {
  const results = [];
  const fileCount = stages.flat(2).length;
  const onResult = (result) => {
    results.push(result);
    console.log(formatProgress(result, new Set(results.map(({ file }) => file)).size, fileCount));
    if (values.results) appendFileSync(values.results, `${JSON.stringify(result)}\n`);
  };
  // An interrupted run still ends with its failures, and names the files that were running.
  const interruption = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => interruption.abort());
  const { grep, verbose } = values;
  const options = { grep, verbose, timeoutSeconds, signal: interruption.signal, onResult };
  // The main suite keeps the CPUs busy, and its files are already divided into one process for each job.
  const maxJobs = values.jobs === undefined && !isMainOnly ? 2 * jobs : jobs;
  for (const groups of stages) await runAll(groups, (group) => runFiles(group, options), { jobs, maxJobs });
  if (interruption.signal.aborted) process.exitCode = 1;
  return results;
}

const { values, positionals: paths } = parseCommandLine();
const suites = values.suite?.split(',');
for (const path of paths) if (!existsSync(path)) exitWith(`${path} does not exist`);
for (const suite of suites ?? [])
  if (!SUITES.includes(suite)) exitWith(`unknown suite "${suite}"; expected one of: ${SUITES.join(', ')}`);
for (const name of ['jobs', 'timeout'])
  if (!/^[1-9]\d*$/.test(values[name] ?? '1')) exitWith(`--${name} must be a positive integer, not "${values[name]}"`);

// Most files of the other suites start a cluster, whose nodes miss their timeouts if too many share a core.
const defaultJobs = (values.suite ?? 'main') === 'main' ? MAX_JOBS : Math.min(MAX_JOBS, availableParallelism() + 1);
const jobs = Number(values.jobs ?? defaultJobs);
const files = selectFiles(paths, suites);
if (files.length === 0) exitWith('no test files were selected');
const isMainOnly = files.every((file) => suiteOf(file) === 'main');
const timeoutSeconds = Number(values.timeout ?? (isMainOnly ? 300 : 1200));
// In a shared process, the top-level tests are the files, so a pattern would not see the names of their tests.
const stages = planStages(files, { jobs, isolate: values.isolate || values.grep !== undefined });

if (values.list) for (const group of stages.flat()) console.log(group.join(' '));
else {
  if (!values['no-build']) build();
  const results = await run(stages, jobs);
  if (values['record-durations']) recordDurations(results);
  const { passed, failed, skipped } = totalsOf(results);
  const hasNoMatch = values.grep !== undefined && passed + failed + skipped === 0;
  if (hasNoMatch) console.error(`no test matches --grep ${values.grep}`);
  console.log(formatSummary(results));
  if (failed > 0 || hasNoMatch) process.exitCode = 1;
}
