/**
 * Runs the benchmarks that need neither other programs nor an idle machine. They use internal APIs, so they could
 * otherwise break unnoticed.
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import t from 'tap';

const STANDALONE = ['lua-json', 'publish-hops', 'rest-traffic', 'view-change'];

for (const name of STANDALONE) {
  t.test(`Benchmarks: bench/${name}.mjs prints a result`, async (t) => {
    const { stdout } = await promisify(execFile)(process.execPath, [`bench/${name}.mjs`, '--quick']);
    const [result] = [JSON.parse(stdout.trim().split('\n').at(-1)!)].flat();
    t.match(result, { claim: String, ours: Number, baseline: Number, ratio: Number, unit: String });
  });
}

const UNITS: Readonly<Record<string, number>> = { M: 1e6, k: 1e3 };

t.test('README: every performance figure matches a recorded result', async (t) => {
  const read = (path: string) => readFileSync(new URL(`../${path}`, import.meta.url), 'utf8');
  const rows = Object.values<{ ours: number; baseline: number }>(JSON.parse(read('bench/results.json')));
  // Some results are recorded in microseconds and quoted as a rate.
  const recorded = rows.flatMap(({ ours, baseline }) => [ours, baseline, 1e6 / ours, 1e6 / baseline]);
  const [, section = ''] = read('README.md').split('## Performance');
  const table = section.split('\n## ')[0]?.match(/^\|.*\|$/gm) ?? [];
  const quoted = table.flatMap((row) => [...row.replace(/^\|.*?\|/, '').matchAll(/\b([\d.]+) (M|k|KB|us|ms|%)/g)]);
  t.ok(quoted.length > 10);
  for (const [text, digits = '', unit = ''] of quoted) {
    const [scale, places] = [UNITS[unit] ?? 1, digits.split('.')[1]?.length ?? 0];
    const matches = (value: number) => Math.abs(value / scale - Number(digits)) < 0.501 * 10 ** -places;
    t.ok(recorded.some(matches), text);
  }
});
