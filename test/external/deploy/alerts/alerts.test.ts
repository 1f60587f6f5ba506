/** Causes the fault of every bundled alert on real nodes, and checks the alert with the labels of each kind of deployment. */
import t from 'tap';
import { missing } from '../../../support/missing.js';
import { RULES, withoutPrometheus } from '../../prometheus.js';
import { applicationFaults } from './application-faults.js';
import { backupFaults } from './backup-faults.js';
import { clusterFaults, rollingRestart } from './cluster-faults.js';
import { checkedAlerts } from './monitored.js';
import { slowFaults } from './slow-faults.js';
import { storageFaults } from './storage-faults.js';
import { witnessFaults } from './witness-faults.js';

const skip = withoutPrometheus || missing('helm', 'version') || missing('openssl', 'version');

// These tests mostly wait for scrapes and timeouts.
t.jobs = 4;
await Promise.all([
  t.test('Alerts: name the failed node or link in a cluster without disks', { skip }, clusterFaults),
  t.test('Alerts: report failing scripts, backends and workers', { skip }, applicationFaults),
  t.test('Alerts: report failing disks and internal errors', { skip }, storageFaults),
  t.test('Alerts: report an old backup', { skip }, backupFaults),
  t.test('Alerts: report a slow node', { skip }, slowFaults),
  t.test('Alerts: report a wrong witness URL and a node that is cut off', { skip }, witnessFaults),
  t.test('Alerts: do not fire during a rolling restart of a cluster without disks', { skip }, rollingRestart),
]);

t.test('Alerts: every rule has a case', { skip }, async (t) => {
  t.strictSame([...checkedAlerts].sort(), RULES.map(({ alert }) => alert).sort());
});
