/** Benchmarks measure by hand what is inside, and so they break unseen. Those that need neither other programs nor a quiet machine run here. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import t from 'tap';

const ALONE = ['lua-json', 'publish-hops', 'rest-traffic', 'view-change'];

for (const name of ALONE) {
  t.test(`bench/${name}.mjs has a result`, async (t) => {
    const { stdout } = await promisify(execFile)(process.execPath, [`bench/${name}.mjs`, '--quick']);
    const [result] = [JSON.parse(stdout.trim().split('\n').at(-1)!)].flat();
    t.match(result, { claim: String, ours: Number, baseline: Number, ratio: Number, unit: String });
  });
}

const UNITS: Readonly<Record<string, number>> = { M: 1e6, k: 1e3 };

t.test('every figure of the README is one that was recorded', async (t) => {
  const read = (path: string) => readFileSync(new URL(`../${path}`, import.meta.url), 'utf8');
  const rows = Object.values<{ ours: number; baseline: number }>(JSON.parse(read('bench/results.json')));
  // Some are recorded as microseconds, and told as a rate.
  const recorded = rows.flatMap(({ ours, baseline }) => [ours, baseline, 1e6 / ours, 1e6 / baseline]);
  const [, section = ''] = read('README.md').split('## Performance');
  const table = section.split('\n## ')[0]?.match(/^\|.*\|$/gm) ?? [];
  const told = table.flatMap((row) => [...row.replace(/^\|.*?\|/, '').matchAll(/\b([\d.]+) (M|k|KB|us|ms|%)/g)]);
  t.ok(told.length > 10);
  for (const [text, digits = '', unit = ''] of told) {
    const [scale, places] = [UNITS[unit] ?? 1, digits.split('.')[1]?.length ?? 0];
    const isMeant = (value: number) => Math.abs(value / scale - Number(digits)) < 0.501 * 10 ** -places;
    t.ok(recorded.some(isMeant), text);
  }
});
