/** A job that selects both Services with an API port in deploy/kubernetes scrapes each node twice. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { missing } from '../../../support/missing.js';
import { RULES_FILE } from '../../prometheus.js';

const skip = missing('promtool', '--version');

/** Checks which alerts fire if each of two nodes exports the given values for five minutes. */
function expectAlerts(t: Test, metrics: { alive: number; dead: number }, expected: string[]): void {
  const input_series = ['node-1', 'node-2'].flatMap((instance) =>
    ['lumesh-nodes', 'lumesh-api'].flatMap((service) => {
      const labels = `job="lumesh",instance="${instance}",service="${service}"`;
      return [
        { series: `up{${labels}}`, values: '1x5' },
        { series: `lumesh_peers{${labels},state="alive"}`, values: `${metrics.alive}x5` },
        { series: `lumesh_peer_dead{${labels},peer="node-3"}`, values: `${metrics.dead}x5` },
      ];
    }),
  );
  const query = {
    expr: 'group by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: '5m',
    exp_samples: expected.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
  };
  const tests = [{ interval: '1m', input_series, promql_expr_test: [query] }];
  const directory = t.testdir({ 'test.yml': JSON.stringify({ rule_files: [RULES_FILE], tests }) });
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', join(directory, 'test.yml')]);
  t.equal(status, 0, `${stdout}${stderr}`);
}

t.test('Alerts: none fires for a healthy cluster that is scraped twice', { skip }, async (t) =>
  expectAlerts(t, { alive: 1, dead: 0 }, []),
);

t.test('Alerts: report a lost node in a cluster that is scraped twice', { skip }, async (t) =>
  expectAlerts(t, { alive: 1, dead: 1 }, ['LumeshNodeLost']),
);

t.test('Alerts: report an even split of a cluster that is scraped twice', { skip }, async (t) =>
  expectAlerts(t, { alive: 0, dead: 0 }, ['LumeshViewsDiffer']),
);
