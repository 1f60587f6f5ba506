/** Checks that the benchmark runner works and that published figures match the recorded results. */

import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { NODE } from './program.js';

const bench = (...args: string[]) => promisify(execFile)(NODE, ['bench/run.mjs', ...args]);
const load = (path: string) => import(pathToFileURL(path).href);
const read = (path: string) => readFileSync(path, 'utf8');
const results: Record<string, { values: Record<string, Record<string, number>> }> = JSON.parse(
  read('bench/results.json'),
);

t.test('bench: runs a scenario against real nodes', async (t) => {
  const { stdout } = await bench('fanout-remote', '--quick', '--only-lumesh');
  t.match(stdout, /Deliveries per CPU second: [1-9]/);
});

t.test('bench: rejects invalid arguments', async (t) => {
  await t.rejects(bench('fanuot', '--only-lumesh'), { code: 2, stderr: /unknown scenario fanuot/ });
  await t.rejects(bench('--list', '--rounds=0'), { code: 2, stderr: /--rounds must be a positive integer/ });
  await t.rejects(bench('--list', '--record', '--quick'), { code: 2, stderr: /--record needs a full run/ });
});

t.test('bench: the performance page and chart are up to date (npm run bench -- --report)', async (t) => {
  const { renderChart, renderPage } = await load('bench/lib/report.mjs');
  const { SCENARIOS } = await load('bench/scenarios/index.mjs');
  t.equal(read('docs/performance.md'), renderPage(SCENARIOS, results));
  t.equal(read('docs/figures/performance.svg'), renderChart(SCENARIOS, results));
});

const SCALES: Readonly<Record<string, number>> = { M: 1e6, k: 1e3 };

t.test('bench: every figure in the README matches a recorded result', async (t) => {
  const recorded = Object.values(results).flatMap(({ values }) => Object.values(values).flatMap(Object.values));
  const [, section = ''] = read('README.md').split('## Performance');
  const table = section.split('\n## ')[0]?.match(/^\|.*\|$/gm) ?? [];
  const figures = table.flatMap((row) => [...row.replace(/^\|.*?\|/, '').matchAll(/\b([\d.]+) (M|k|KB|us|ms|%)/g)]);
  t.ok(figures.length > 10);
  for (const [text, digits = '', unit = ''] of figures) {
    const [scale, places] = [SCALES[unit] ?? 1, digits.split('.')[1]?.length ?? 0];
    const roundsTo = (value: number) => Math.abs(value / scale - Number(digits)) < 0.501 * 10 ** -places;
    t.ok(recorded.some(roundsTo), text);
  }
});
