/** A backup job that stops running, and later runs again. */
import type { Test } from 'tap';
import { DurableCluster, storageOf } from '../../../processes/durable-cluster.js';
import { addNodes, call, expectAlerts, monitor } from './monitored.js';

export async function backupFaults(t: Test): Promise<void> {
  const cluster = new DurableCluster(t, ['storage.bootstrap=1']);
  const [node] = await addNodes(cluster, 1);
  const [prometheus] = await Promise.all([monitor(t, [node]), cluster.start()]);
  await cluster.settled();
  const { clusterId } = await storageOf(node);
  const recordBackup = (hoursAgo: number) =>
    call(node, 'storage.backup.record', { clusterId, time: new Date(Date.now() - hoursAgo * 3_600_000) });

  await recordBackup(31);
  await cluster.kill();
  await cluster.start();
  await cluster.settled();
  await prometheus.record(6 * 60);
  await expectAlerts(t, prometheus, 'the node crashed after a failed backup', ['LumeshBackupOld']);

  await recordBackup(29);
  await prometheus.record(6 * 60);
  await expectAlerts(t, prometheus, 'the next backup is not overdue yet', []);
}
