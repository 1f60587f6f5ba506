/** Checks that the benchmark runner records results and that the published figures are generated from them. */

import { execFile } from 'node:child_process';
import { chmodSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { NODE } from '../support/program.js';

const bench = (args: string[], env = {}) =>
  promisify(execFile)(NODE, ['bench/run.mjs', ...args], { env: { ...process.env, ...env } });
const load = (path: string) => import(pathToFileURL(path).href);
const read = (...path: string[]) => readFileSync(join(...path), 'utf8');
const { renderReport } = await load('bench/lib/report.mjs');
const { compare } = await load('bench/lib/results.mjs');
const { higher, lower } = await load('bench/lib/measure.mjs');
const SETUP = { release: '0.2.0', machine: 'two cores', runtime: 'Node.js 24', rounds: 3, versions: [] };

t.test('bench: a failed scenario keeps the other results and can be recorded later on another machine', async (t) => {
  const output = t.testdir({ 'broken-nats': '#!/bin/sh\n[ "$1" = --version ]\n' });
  const record = ['--record', '--quick', `--output=${output}`];
  const recorded = () => Object.keys(JSON.parse(read(output, 'bench/results.json')).scenarios);
  chmodSync(join(output, 'broken-nats'), 0o755);
  const missing = join(output, 'missing');
  const programs = { BENCH_NATS: join(output, 'broken-nats'), BENCH_CENTRIFUGO: missing, BENCH_REDIS: missing };

  await t.rejects(bench([...record, 'fanout', 'compression'], programs), {
    code: 1,
    stderr: /-- --record fanout\n/,
  });
  t.strictSame(recorded(), ['compression']);
  t.match(read(output, 'bench/results.md'), 'Not recorded. Run `npm run bench -- --record fanout`.');

  const path = join(output, 'bench/results.json');
  const results = JSON.parse(read(path));
  Object.assign(results.scenarios.compression, { release: '0.0.1', machine: 'one core', runtime: 'Node.js 18.0.0' });
  writeFileSync(path, JSON.stringify(results));
  await bench([...record, '--only-lumesh', 'fanout']);
  t.match(read(output, 'docs/performance.md'), '| B | 0.0.1 | one core | Node.js 18.0.0 and ');
  t.match(read(output, 'bench/results.md'), '`compression`, release 0.0.1, ');
  t.match(JSON.parse(read(path)).scenarios.fanout, {
    machine: /GB, Linux$/,
    runtime: process.versions.node,
    nodeOptions: '--max-semi-space-size',
  });
  t.strictSame(recorded(), ['compression', 'fanout']);
  t.notMatch(read(output, 'bench/results.md'), '--record fanout`');
});

t.test('bench: the workers of the consumers scenario drain a channel', async (t) => {
  const { stdout } = await bench(['consumers', '--quick', '--only-lumesh']);
  t.match(stdout, /acknowledged per second: lumesh [1-9]/);
});

t.test('bench: rejects invalid arguments', async (t) => {
  const rejects = (args: string[], stderr: RegExp) => t.rejects(bench(args), { code: 2, stderr });
  await rejects(['fanuot'], /unknown scenario fanuot/);
  await rejects(['--list', '--rounds=0'], /--rounds must be a positive integer/);
  await rejects(['--record', '--rounds=2'], /--record needs a full run of at least 3 rounds/);
});

t.test(
  'bench report: shows medians, ranges and aims, calls overlapping ranges a tie, and has the largest loss in the README',
  async (t) => {
    const metrics = {
      cost: lower('Cost', { aim: { limit: 0.5, of: 'NATS' } }),
      rate: higher('Rate', { aim: { limit: 2, of: 'NATS' } }),
      delay: lower('Delay'),
      size: lower('Size'),
      failures: lower('Failures', { aim: { limit: 0 } }),
    };
    const values = {
      cost: { lumesh: [3, 1, 2], NATS: [4, 5, 6], Centrifugo: [9, 9, 9] },
      rate: { lumesh: [10, 20, 30], NATS: [31, 40, 40], 'lumesh 0.1.0': [1, 1, 1] },
      delay: { lumesh: [1, 2, 5], NATS: [4, 6, 7] },
      size: { lumesh: [10, 11, 12], NATS: [1, 2, 13], Centrifugo: [9, 9, 9] },
      failures: { lumesh: [0, 0, 0] },
    };
    const files = renderReport(
      { sample: { title: 'Sample', description: 'A sample.', metrics } },
      { scenarios: { sample: { ...SETUP, values } } },
    );
    const page = files['docs/performance.md'] + files['bench/results.md'];
    t.match(page, '| Cost | **2** (1–3) | 5 (4–6) | 9 |');
    t.match(page, '| [Sample](../bench/results.md#sample) | Rate | NATS | 2.00× worse |\n', 'one setup has no letter');
    t.match(page, 'The figures are for lumesh 0.2.0 on two cores, with Node.js 24 ');
    t.match(
      page,
      '| Delay | 2 (1–5) | 6 (4–7) |',
      'overlapping ranges are a tie, even if lumesh is better in each round',
    );
    t.match(
      compare(metrics.size, values.size),
      { system: 'Centrifugo', outcome: 'loss' },
      'a tie with one system does not hide a loss to another',
    );
    t.notMatch(page, '| Size | Centrifugo |', 'only the largest loss of a scenario is listed');
    const aims = files['bench/aims.md'];
    t.match(aims, '| Cost | at most 0.5× NATS | 0.40× NATS | Met |');
    t.match(aims, '| Rate | at least 2× NATS | 0.50× NATS | **Not met** |');
    t.match(aims, '| Failures | at most 0 | 0 | Met |');
    t.match(
      page,
      '| `sample`, release 0.2.0, 3 rounds | lumesh | NATS | Centrifugo |\n',
      'an earlier release has no column',
    );
    t.match(files['README.md'], /Of the 1 scenarios.*behind in 1\].*"Rate" in \[Sample\].* 2.00× worse than NATS/);
  },
);

t.test('bench report: names the setup of each figure', async (t) => {
  const pause = lower('Pause');
  const files = renderReport(
    {
      old: { title: 'Old', description: '', metrics: { short: pause, long: pause } },
      new: { title: 'New', description: '', metrics: { cost: lower('Cost') } },
    },
    {
      scenarios: {
        old: {
          ...SETUP,
          release: '0.9.0',
          note: 'It had no warm-up.',
          values: { short: { lumesh: [4], NATS: [2] }, long: { lumesh: [6], NATS: [2] } },
        },
        new: {
          ...SETUP,
          release: '0.10.0',
          machine: 'four cores',
          nodeOptions: '--flag',
          values: { cost: { lumesh: [1], NATS: [2] } },
        },
      },
    },
  );
  t.match(
    files['bench/results.md'],
    'on two cores, with Node.js 24 and the default options of Node.js. **It had no warm-up.**',
  );
  t.match(files['bench/results.md'], 'on four cores, with Node.js 24 and `--flag`.');
  t.match(files['docs/performance.md'], '| Pause | NATS | 3.00× worse | B |');
});

t.test(
  'bench report: the README shows the ranges of a tie and no result twice, and the chart has its rows',
  async (t) => {
    const { PUBLISHED } = await load('bench/scenarios/index.mjs');
    const values = {
      online: { lumesh: [6], Centrifugo: [4] },
      broadcast: { lumesh: [1, 2, 8], Centrifugo: [5, 7, 9] },
      keyless: { lumesh: [1], Centrifugo: [2] },
    };
    const files = renderReport(PUBLISHED, { scenarios: { 'user-messages': { ...SETUP, values } } });
    t.match(files['README.md'], '| 2 (1–8) | 7 (5–9) | tie |');
    t.match(files['README.md'], 'in at least one measurement.\n');
    const titles = files['docs/figures/performance-headlines.svg'].match(/(?<="title">)[^<]+/g);
    t.match(titles, [/^A message to a user who is online/, /^A broadcast/]);
  },
);

t.test('bench report: the README compares with one peer, and still names a loss to another system', async (t) => {
  const values = { cpu: { lumesh: [2], NATS: [5], Centrifugo: [1] } };
  const { 'README.md': readme } = renderReport(
    { 'inbox-messages': { title: 'Inbox', description: '', metrics: { cpu: lower('Cost') } } },
    { scenarios: { 'inbox-messages': { ...SETUP, values } } },
  );
  t.match(readme, 'medians for lumesh 0.2.0 on two cores');
  t.match(readme, '(CPU ms) | **2** | 5 | 2.50× better |');
  t.match(readme, '2.00× worse than Centrifugo');
});

t.test('bench report: the README adds the row of a busy backend once it is recorded', async (t) => {
  const { PUBLISHED } = await load('bench/scenarios/index.mjs');
  const render = (values) => renderReport(PUBLISHED, { scenarios: { 'user-messages': { ...SETUP, values } } });
  const online = { lumesh: [6], Centrifugo: [4] };
  t.notMatch(render({ online })['README.md'], '256 calls in flight on');
  const files = render({ online, busySocket: { lumesh: [2], Centrifugo: [4] }, socketShare: { lumesh: [0.7] } });
  t.match(files['README.md'], /who is online.*1.50× worse \|\n.*256 calls in flight on.*2.00× better/);
  t.match(files['bench/aims.md'], /at most 0.8× Centrifugo.*\| Met.*\n.*at most 0.6 .*Not met/);
});

t.test('bench report: every row of the README names a published metric', async (t) => {
  const { PUBLISHED } = await load('bench/scenarios/index.mjs');
  const { README_TABLES } = await load('bench/lib/readme.mjs');
  for (const [name, key, label] of README_TABLES.flatMap(({ rows }) => rows))
    t.ok(PUBLISHED[name].metrics[key]?.lowerIsBetter, label);
});

t.test('bench: a page names every scenario that is not published', async (t) => {
  const { PUBLISHED, SCENARIOS } = await load('bench/scenarios/index.mjs');
  const manual = readdirSync('docs', { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.md'));
  const text = read('bench/README.md') + read('bench/sizing.md') + manual.map((path) => read('docs', path)).join('');
  const uncited = Object.keys(SCENARIOS).filter((name) => !(name in PUBLISHED) && !text.includes(`\`${name}\``));
  t.strictSame(uncited, []);
});

t.test('bench: the nodes run with the options of the image', async (t) => {
  const { IMAGE_ENV, IMAGE_FLAG } = await load('bench/lib/node-options.mjs');
  const dockerfile = read('Dockerfile');
  t.strictSame(JSON.parse(/^ENTRYPOINT (.*)/m.exec(dockerfile)![1]).slice(1, -1), [IMAGE_FLAG]);
  for (const entry of Object.entries(IMAGE_ENV)) t.match(dockerfile, entry.join('='));
});

t.test('bench report: the page, the charts and the README are up to date (npm run bench -- --report)', async (t) => {
  const { PUBLISHED } = await load('bench/scenarios/index.mjs');
  const files = renderReport(PUBLISHED, JSON.parse(read('bench/results.json')));
  for (const [path, content] of Object.entries(files)) t.equal(read(path), content, path);
});
