/** Evaluates LumeshBackupOld on timelines in which the series of its gauge end and begin. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { missing } from '../../../support/missing.js';
import { RULES_FILE } from '../../prometheus.js';

const skip = missing('promtool', '--version');

/** The timeline begins at Unix time 0 and has one value per minute. promtool cannot repeat a negative value with `x`. */
const minutes = (count: number, value: number | '_'): string => `${value} `.repeat(count);
const OLD = -31 * 3600;
const RECENT = -3600;

/** Checks whether the alert fires in the cluster `shop` at every minute from `from` to `to`. */
function expectAlert(t: Test, pods: Record<string, string>, [from, to]: [number, number], isFiring: boolean): void {
  const input_series = Object.entries(pods).map(([pod, values]) => ({
    series: `lumesh_storage_last_backup_timestamp_seconds{job="lumesh",lumesh_cluster="${pod.split('-')[0]}",instance="${pod}"}`,
    values: values.trim(),
  }));
  const promql_expr_test = Array.from({ length: to - from + 1 }, (_, i) => ({
    expr: 'group by (lumesh_cluster) (ALERTS{alertname="LumeshBackupOld",alertstate="firing"})',
    eval_time: `${from + i}m`,
    exp_samples: isFiring ? [{ labels: '{lumesh_cluster="shop"}', value: 1 }] : [],
  }));
  const tests = [{ interval: '1m', input_series, promql_expr_test }];
  const directory = t.testdir({ 'test.yml': JSON.stringify({ rule_files: [RULES_FILE], tests }) });
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', join(directory, 'test.yml')]);
  t.equal(status, 0, `${stdout}${stderr}`);
}

t.test('LumeshBackupOld: keeps firing while all nodes are down and return at new addresses', { skip }, async (t) =>
  expectAlert(
    t,
    { 'shop-1': `${minutes(10, OLD)}stale`, 'shop-2': minutes(40, '_') + minutes(10, OLD) },
    [5, 49],
    true,
  ),
);

t.test('LumeshBackupOld: does not fire if a node that missed a backup is the first to return', { skip }, async (t) =>
  expectAlert(
    t,
    { 'shop-1': `${minutes(10, RECENT)}stale`, 'shop-2': minutes(15, '_') + minutes(30, OLD) },
    [0, 44],
    false,
  ),
);

t.test('LumeshBackupOld: is not silenced by the backup of another cluster', { skip }, async (t) =>
  expectAlert(t, { 'shop-1': minutes(10, OLD), 'chat-1': minutes(10, RECENT) }, [5, 9], true),
);

t.test('LumeshBackupOld: ends with the next backup', { skip }, async (t) =>
  expectAlert(t, { 'shop-1': minutes(10, OLD) + minutes(5, RECENT) }, [10, 14], false),
);

t.test('LumeshBackupOld: ends an hour after the record is cleared', { skip }, async (t) =>
  expectAlert(t, { 'shop-1': `${minutes(10, OLD)}stale` }, [70, 72], false),
);
