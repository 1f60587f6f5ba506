/** Runs `lumesh outbox` as a process: its options, signals, metrics and alerts. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import t, { type Test } from 'tap';
import { parse, stringify } from 'yaml';
import { CENTRIFUGO_FORMAT } from '../../../src/outbox/formats/centrifugo.js';
import { type Running, status } from '../../cli/running.js';
import { startProxy } from '../../clients/http-proxy.js';
import { startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { until } from '../../support/until.js';
import { createOutbox, historyOf, numbers, runCommand } from './fixture.js';
import { pgBouncerIsMissing as skip, startPgBouncer, startPostgres } from './postgres.js';

const PAGE = readFileSync('docs/outbox.md', 'utf8');
const RULES_FILE = resolve('deploy/prometheus/outbox-alerts.yml');

const postgres = skip ? null : await startPostgres();
const bouncer = skip ? null : await startPgBouncer(postgres);
const node = await startNode('node-1', { history: [{ channels: ['*'], size: 1000, ttlSeconds: 3600 }] });
const api = `http://${node.addresses.api}`;
const env = { LUMESH_OUTBOX_DATABASE: bouncer?.url, LUMESH_API: api };
t.teardown(() => Promise.all([bouncer?.stop(), postgres?.stop(), node.close()]));

// The first test waits for the lock's timeout while the others run.
t.jobs = 2;

t.test('Outbox: another relay replaces a frozen one, which then sends none of its old rows', { skip }, async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.fill(300, "'frozen'");
  const proxy = await startProxy(t, api);
  const frozen = runCommand(t, ['--table', outbox.name, '--api', proxy.url, '--timeout', '600'], env);
  const release = await proxy.holdCall('batch', 1);
  frozen.signal('SIGSTOP');
  const other = outbox.relay([api], { database: bouncer.url });
  await outbox.drained();
  await other.stop();
  release();
  frozen.signal('SIGCONT');
  await outbox.insert({ channel: 'frozen', data: 301 });
  await outbox.drained();
  t.strictSame(await historyOf(api, 'frozen'), numbers(301));
  t.strictSame(
    proxy.calls.flatMap(({ params }) => params.publishes ?? params).map(({ data }) => String(data)),
    [...numbers(1 + proxy.calls[1].params.publishes.length), '301'],
  );
});

t.test(
  'Outbox: prints the documented definition of a missing table, and refuses invalid options',
  { skip },
  async (t) => {
    const { name } = await createOutbox(t, postgres.url, CENTRIFUGO_FORMAT);
    for (const [args, expected] of [
      [[], /CREATE TABLE.*?END \$\$;/s.exec(PAGE)[0]],
      [['--table', name], 'pass --format centrifugo'],
      [['--table', 'a; b'], '--table must be an SQL name'],
      [['--database', 'host=127.0.0.1 password=hunter2'], 'expected a postgres:// URL'],
      [['--api', 'http://a:hunter2,b@127.0.0.1'], 'must not contain credentials'],
    ]) {
      const relay = runCommand(t, args, env);
      t.equal(await relay.ended, 2);
      t.match(relay.output, expected);
      t.notMatch(relay.output, 'hunter2');
    }
  },
);

t.test('Outbox: reads the URL from a file, reports readiness, and exits with 0 on SIGTERM', { skip }, async (t) => {
  const outbox = await createOutbox(t, postgres.url, undefined, '"Out box"');
  await outbox.fill(2, "'file'");
  await outbox.sql('CREATE SCHEMA app; ALTER TABLE $table SET SCHEMA app; SET search_path = app');
  const [file, readyFile] = ['url', 'ready'].map((name) => join(temporaryDirectory(t), name));
  writeFileSync(file, `\ufeff${postgres.url}\r\n`);
  const relay = runCommand(t, ['--table', 'app."Out box"', '--api', `${api}, ${api}`], {
    LUMESH_OUTBOX_DATABASE_FILE: file,
    LUMESH_READY_FILE: readyFile,
  });
  await Promise.all([outbox.drained(), until(() => existsSync(readyFile))]);
  t.strictSame(await historyOf(api, 'file'), numbers(2));
  relay.signal('SIGTERM');
  t.equal(await relay.ended, 0);
});

async function scrape(relay: Running, awaited: RegExp) {
  const address = `127.0.0.1:${(await relay.line((line) => 'port' in line)).port}`;
  let metrics = '';
  await until(async () => {
    metrics = await (await fetch(`http://${address}/metrics`)).text();
    return awaited.test(metrics);
  }, String(awaited));
  return { metrics, health: [await status(address, '/healthz'), await status(address, '/readyz')] };
}

/** Checks which alerts fire after a relay has served these metrics for 5 minutes, or at a later time. */
function checkAlerts(t: Test, metrics: string, alerts: string[], time = '5m'): void {
  const samples = [...metrics.matchAll(/^(lumesh_.*) ([\d.]+)$/gm)];
  const test = {
    interval: '1m',
    input_series: samples.map(([, series, value]) => ({ series, values: `${value}+0x5` })),
    promql_expr_test: [
      {
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
        eval_time: time,
        exp_samples: alerts.map((name) => ({ labels: `{alertname="LumeshOutbox${name}"}`, value: 1 })),
      },
    ],
  };
  const file = join(temporaryDirectory(t), 'test.yml');
  writeFileSync(file, stringify({ rule_files: [RULES_FILE], tests: [test] }));
  const result = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
  t.equal(result.status, 0, result.stdout + result.stderr);
}

t.test(
  'Outbox: each fault fires its documented alert',
  { skip: skip || missing('promtool', '--version') },
  async (t) => {
    const start = ({ name }, ...args: string[]) =>
      runCommand(t, ['--table', name, '--metrics-port', '0', ...args], env);
    const outbox = await createOutbox(t, postgres.url);
    const relay = start(outbox);
    const healthy = await scrape(relay, /database_up.* 1$/m);
    t.strictSame(healthy.health, [200, 200]);
    checkAlerts(t, healthy.metrics, []);
    checkAlerts(t, healthy.metrics, ['Down'], '15m');
    const namesIn = (text: string) => new Set(text.match(/lumesh_outbox_\w+/g));
    t.strictSame(namesIn(PAGE), namesIn(healthy.metrics));
    for (const { alert } of parse(readFileSync(RULES_FILE, 'utf8')).groups[0].rules) t.match(PAGE, `\`${alert}\``);
    await outbox.insert({});

    const locked = start(outbox, '--database', postgres.url.replace(/:[^:]*@/, ':hunter2@'));
    await locked.line(({ error }) => /password authentication failed/.test(error));
    const down = await scrape(locked, /database_up/);
    t.strictSame(down.health, [200, 503]);
    t.notMatch(locked.output, 'hunter2');
    checkAlerts(t, down.metrics, ['Down']);

    const stuck = await createOutbox(t, postgres.url, CENTRIFUGO_FORMAT);
    for (const payload of [{}, { channel: 'stuck', data: 1, version: 1 }]) await stuck.insert(payload);
    await stuck.sql("UPDATE $table SET created_at = now() - interval '2 minutes'");
    const behind = await scrape(start(stuck, '--format', 'centrifugo'), /"dropped".* 1$/m);
    checkAlerts(t, behind.metrics, ['Behind', 'DroppedRows']);
    checkAlerts(t, (await scrape(relay, /failed_rows.* 1$/m)).metrics, ['FailedRows']);
  },
);
