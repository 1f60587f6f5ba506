/** Runs benchmark scenarios and optionally records their results. See README.md in this folder. */
import { fork } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { watchBackgroundLoad } from './lib/background-load.mjs';
import { describeSetup, uncommittedFiles } from './lib/environment.mjs';
import { format, median } from './lib/measure.mjs';
import { renderReport } from './lib/report.mjs';
import { checkAim, compare, describeComparison } from './lib/results.mjs';
import { PUBLISHED, SCENARIOS } from './scenarios/index.mjs';
import { earlierRelease, withRelease } from './systems/release.mjs';

const RESULTS = 'bench/results.json';
const ROUNDS = 3;
const TIMEOUT_MS = 50 * 60_000;
/** A ratio below this fraction of the recorded one is reported as a regression. */
const REGRESSION = 0.85;

function fail(message) {
  console.error(message);
  process.exit(2);
}

function readArguments() {
  const flags = ['quick', 'only-lumesh', 'record', 'report', 'list', 'child'].map((name) => [
    name,
    { type: 'boolean' },
  ]);
  const values = { rounds: { type: 'string' }, output: { type: 'string' }, against: { type: 'string' } };
  try {
    return parseArgs({ options: { ...Object.fromEntries(flags), ...values }, allowPositionals: true });
  } catch (error) {
    return fail(error.message);
  }
}

function installedSystems(scenario) {
  return scenario.systems.filter(({ name, version }) => {
    if (options['only-lumesh']) return name === 'lumesh';
    if (!version || version()) return true;
    console.log(`  ${name} is not installed and is skipped`);
    return false;
  });
}

/** Runs every system in each round, starting with a different one, so that drift affects all of them alike. */
async function measure(scenario) {
  const systems = installedSystems(scenario);
  const earlier = options.against !== undefined && earlierRelease(options.against, systems[0]);
  if (earlier && !systems.some(({ name }) => name === earlier.name)) systems.push(earlier);
  const rounds = Number(options.rounds ?? (options.quick ? 1 : (scenario.rounds ?? ROUNDS)));
  const runs = new Map(systems.map(({ name }) => [name, []]));
  const allRounds = await scenario.runRounds?.(
    systems.map(({ start }) => start),
    rounds,
  );
  for (let round = 0; round < rounds; round++) {
    const ordered = allRounds ? systems : systems.map((_, i) => systems[(i + round) % systems.length]);
    const together = allRounds?.[round] ?? (await scenario.runTogether?.(ordered.map(({ start }) => start)));
    for (const [i, { name, start, release }] of ordered.entries()) {
      const result = together?.[i] ?? (await withRelease(release, () => scenario.run(start, name)));
      const invalid = Object.keys(scenario.metrics).find((key) => key in result && !Number.isFinite(result[key]));
      if (invalid) throw new Error(`${name}: expected a number for "${invalid}", received ${result[invalid]}`);
      runs.get(name).push(result);
      const text = Object.entries(result).map(([key, value]) => `${key} ${format(value)}`);
      console.log(`  round ${round + 1}, ${name}: ${text.join(', ')}`);
    }
  }
  const values = {};
  for (const key of Object.keys(scenario.metrics)) {
    for (const [name, results] of runs) {
      if (!results.every((result) => key in result)) continue;
      values[key] = { ...values[key], [name]: results.map((result) => Number(result[key].toPrecision(5))) };
    }
  }
  return { rounds, versions: systems.flatMap(({ version }) => version?.().split(', ') ?? []), values };
}

/** Measures a scenario in a new process, so that it inherits no heap or sockets. Resolves with null on failure. */
function measureInChild(name) {
  const flags = Object.entries(options).map(([key, value]) => (value === true ? `--${key}` : `--${key}=${value}`));
  const child = fork(fileURLToPath(import.meta.url), ['--child', ...flags, name], { timeout: TIMEOUT_MS });
  let result = null;
  child.once('message', (message) => {
    result = message;
  });
  return new Promise((resolve) => child.once('close', () => resolve(result)));
}

function printSummary(scenario, { values }, recorded) {
  for (const [key, samples] of Object.entries(values)) {
    const metric = scenario.metrics[key];
    const medians = Object.entries(samples).map(([system, rounds]) => `${system} ${format(median(rounds))}`);
    console.log(`  ${metric.label}: ${medians.join(', ')}`);
    const [now, before] = [compare(metric, samples), compare(metric, recorded?.values[key] ?? {})];
    const isRegression = before && before.system === now?.system && now.advantage < before.advantage * REGRESSION;
    const regression = isRegression ? `; REGRESSION from ${describeComparison(before)}` : '';
    if (now) console.log(`    against ${now.system}: ${describeComparison(now)}${regression}`);
    const aim = checkAim(metric, samples);
    if (aim) console.log(`    aim ${aim.met ? 'met' : 'not met'}: ${aim.aim}, measured ${aim.measured}`);
  }
}

function readResults() {
  const path = join(root, RESULTS);
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : { scenarios: {} };
}

function writeFiles(files) {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), content);
  }
}

/** Refuses to publish results that are not from a full run of committed code. */
function checkFullRun() {
  if (options.quick || options['only-lumesh'] || Number(options.rounds) < ROUNDS)
    fail(
      `--record needs a full run of at least ${ROUNDS} rounds; remove --quick, --only-lumesh and --rounds, or add --output`,
    );
  const variable = [
    'BENCH_MAIN',
    'BENCH_NODE_ARGS',
    'BENCH_SCALE',
    'BENCH_CASES',
    'BENCH_DISTURBANCES',
    'BENCH_ROOM_MEMBERS',
  ].find((name) => process.env[name] !== undefined);
  if (variable) fail(`--record measures this checkout with its default options; unset ${variable}`);
  const changed = uncommittedFiles();
  if (changed.length > 0) fail(`--record needs a clean commit; commit or revert these files:\n${changed.join('\n')}`);
  const missing = selected.flatMap((name) => SCENARIOS[name].systems).find(({ version }) => version && !version());
  if (missing) fail(`--record needs ${missing.name}, which is not installed; see bench/README.md`);
}

/** Returns the results to add to: none for a complete run, and the existing ones if scenarios are named. */
function startRecording(recorded) {
  const unpublished = names.find((name) => !Object.hasOwn(recordable, name));
  if (unpublished) fail(`scenario ${unpublished} is not published; run it without --record, or add --output`);
  if (options.output === undefined) checkFullRun();
  return names.length === 0 ? { scenarios: {} } : recorded;
}

async function runAll() {
  const recorded = readResults();
  const results = options.record ? startRecording(recorded) : null;
  const setup = options.record ? await describeSetup() : null;
  const failed = [];
  for (const name of selected) {
    console.log(`${name}: ${SCENARIOS[name].title}`);
    const [backgroundLoad, began] = [watchBackgroundLoad(), performance.now()];
    const result = await measureInChild(name);
    if (result === null) {
      console.error(`scenario ${name} failed`);
      failed.push(name);
      continue;
    }
    const backgroundPercent = Math.round(backgroundLoad() * 100);
    printSummary(SCENARIOS[name], result, recorded.scenarios[name]);
    const seconds = Math.round((performance.now() - began) / 1000);
    console.log(`  took ${seconds} s; other programs used ${backgroundPercent}% of the CPU`);
    if (results === null) continue;
    results.scenarios[name] = { ...setup, backgroundPercent, ...result };
    // The results are saved first, so that an error in the report cannot lose them.
    writeFiles({ [RESULTS]: `${JSON.stringify(results, null, 2)}\n` });
    writeFiles(renderReport(recordable, results));
  }
  if (failed.length === 0) return;
  console.error(
    `to repeat the failed scenarios, run: npm run bench -- ${results ? '--record ' : ''}${failed.join(' ')}`,
  );
  process.exitCode = 1;
}

const { values: options, positionals: names } = readArguments();
const root = options.output ?? fileURLToPath(new URL('..', import.meta.url));
const recordable = options.output === undefined ? PUBLISHED : SCENARIOS;
const selected = names.length > 0 ? names : Object.keys(PUBLISHED);
const unknown = names.find((name) => !Object.hasOwn(SCENARIOS, name));
if (unknown) fail(`unknown scenario ${unknown}; use --list to see the names`);
if (options.rounds !== undefined && !/^[1-9]\d*$/.test(options.rounds)) fail('--rounds must be a positive integer');
if (options.output !== undefined && !options.record && !options.report) fail('--output needs --record or --report');

if (options.list) for (const [name, { title }] of Object.entries(SCENARIOS)) console.log(`${name.padEnd(25)} ${title}`);
else if (options.child) process.send(await measure(SCENARIOS[names[0]]), () => process.exit());
else if (options.report) writeFiles(renderReport(recordable, readResults()));
else await runAll();
