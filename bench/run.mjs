/** Runs benchmark scenarios and optionally records their results. See README.md in this folder. */
import { execFileSync, fork } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { cpus, totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { watchBackgroundLoad } from './lib/background-load.mjs';
import { format, median, ratios } from './lib/measure.mjs';
import { renderChart, renderPage } from './lib/report.mjs';
import { SCENARIOS } from './scenarios/index.mjs';

const RESULTS = new URL('results.json', import.meta.url);
const TIMEOUT_MS = 30 * 60_000;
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
  try {
    return parseArgs({ options: { ...Object.fromEntries(flags), rounds: { type: 'string' } }, allowPositionals: true });
  } catch (error) {
    return fail(error.message);
  }
}

/** Alternates between the systems in each round, so that background load affects all of them alike. */
async function measure(scenario) {
  const versions = [];
  const systems = scenario.systems.filter(({ name, version }) => {
    if (options['only-lumesh']) return name === 'lumesh';
    const installed = version?.();
    if (installed) versions.push(installed);
    else if (version) console.log(`  ${name} is not installed and is skipped`);
    return !version || installed;
  });
  const rounds = Number(options.rounds ?? (options.quick ? 1 : (scenario.rounds ?? 3)));
  const runs = systems.map(() => []);
  for (let round = 1; round <= rounds; round++) {
    for (const [i, { name, start }] of systems.entries()) {
      const result = await scenario.run(start, name);
      runs[i].push(result);
      const text = Object.entries(result).map(([key, value]) => `${key} ${format(value)}`);
      console.log(`  round ${round}, ${name}: ${text.join(', ')}`);
    }
  }
  const medians = (key) => systems.map(({ name }, i) => [name, median(runs[i].map((result) => result[key]))]);
  const keys = Object.keys(scenario.metrics).filter((key) => key in runs[0][0]);
  const values = Object.fromEntries(keys.map((key) => [key, Object.fromEntries(medians(key))]));
  return { rounds, versions: versions.join(', '), values };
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
  for (const [key, bySystem] of Object.entries(values)) {
    const metric = scenario.metrics[key];
    console.log(`  ${metric.label}: ${format(bySystem.lumesh)}`);
    const before = ratios(metric, recorded?.values[key] ?? {});
    for (const { system, ratio } of ratios(metric, bySystem)) {
      const old = before.find((entry) => entry.system === system)?.ratio;
      const change = old ? `, recorded ${old.toFixed(2)}${ratio < old * REGRESSION ? ' REGRESSION' : ''}` : '';
      console.log(`    ${system}: ${format(bySystem[system])}, ratio ${ratio.toFixed(2)}${change}`);
    }
  }
}

async function describeEnvironment() {
  const { uws } = await import('../dist/src/gateway/uws.js');
  uws();
  const binary = Object.keys(createRequire(import.meta.url).cache).find((path) => /uws.*\.node$/.test(path));
  const versionOf = (path) => JSON.parse(readFileSync(path, 'utf8')).version;
  const hardware = `${cpus().length} cores (${cpus()[0].model.trim()}), ${Math.round(totalmem() / 2 ** 30)} GB, Linux`;
  const git = ['describe', '--always', '--dirty', '--exclude=*'];
  return {
    release: versionOf(new URL('../package.json', import.meta.url)),
    commit: execFileSync('git', git, { cwd: new URL('.', import.meta.url), encoding: 'utf8' }).trim(),
    machine: `${hardware}, Node.js ${process.versions.node}, uWebSockets.js ${versionOf(join(dirname(binary), 'package.json'))}`,
  };
}

function writeReport(results) {
  writeFileSync(new URL('../docs/performance.md', import.meta.url), renderPage(SCENARIOS, results));
  writeFileSync(new URL('../docs/figures/performance.svg', import.meta.url), renderChart(SCENARIOS, results));
}

async function runAll() {
  const results = JSON.parse(readFileSync(RESULTS, 'utf8'));
  if (options.report) return writeReport(results);
  const environment = options.record ? await describeEnvironment() : null;
  for (const name of names.length > 0 ? names : Object.keys(SCENARIOS)) {
    console.log(`${name}: ${SCENARIOS[name].title}`);
    const backgroundLoad = watchBackgroundLoad();
    const result = await measureInChild(name);
    if (result === null) {
      console.error(`scenario ${name} failed`);
      process.exitCode = 1;
      continue;
    }
    printSummary(SCENARIOS[name], result, results[name]);
    if (environment === null) continue;
    results[name] = { ...environment, backgroundPercent: Math.round(backgroundLoad() * 100), ...result };
    writeFileSync(RESULTS, `${JSON.stringify(results, null, 2)}\n`);
    writeReport(results);
  }
}

const { values: options, positionals: names } = readArguments();
const unknown = names.find((name) => !Object.hasOwn(SCENARIOS, name));
if (unknown) fail(`unknown scenario ${unknown}; use --list to see the names`);
if (options.rounds !== undefined && !/^[1-9]\d*$/.test(options.rounds)) fail('--rounds must be a positive integer');
if (options.record && (options.quick || options['only-lumesh']))
  fail('--record needs a full run; remove --quick and --only-lumesh');

if (options.list) for (const [name, { title }] of Object.entries(SCENARIOS)) console.log(`${name.padEnd(22)}${title}`);
else if (options.child) process.send(await measure(SCENARIOS[names[0]]), () => process.exit());
else await runAll();
