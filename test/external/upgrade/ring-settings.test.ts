/** The documented change of `cluster.ring`, combined with an upgrade. */
import t from 'tap';
import { DurableCluster, storageOf } from '../../processes/durable-cluster.js';
import { MAIN } from '../../support/program.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

t.test(
  'Upgrade: rolling restarts change cluster.ring and keep all durable data',
  { skip: baselineMissing },
  async (t) => {
    const cluster = new DurableCluster(t, ['storage.bootstrap=3', 'cluster.ring.replicas=2']);
    const nodes = await cluster.add(3);
    const hasReplicas = async (replicas: number): Promise<void> => {
      await cluster.settled();
      const channels = new Set(cluster.ledger.map(({ channel }) => channel)).size;
      await until(async () => {
        const stores = await Promise.all(nodes.map(storageOf));
        return stores.reduce((sum, store) => sum + store?.channels, 0) === replicas * channels;
      }, `each channel has ${replicas} replicas`);
    };
    for (const node of nodes) node.program = buildBaseline();
    await cluster.start();
    await cluster.settled();

    for (const [from, to] of [
      [2, 3],
      [3, 2],
    ]) {
      for (const node of nodes) {
        await cluster.underLoad(20, async () => {
          await hasReplicas(from);
          await node.end(node === nodes[1] ? 'SIGKILL' : 'SIGTERM');
        });
        node.program = MAIN;
        node.flags = [...node.flags, `cluster.ring.replicas=${to}`, `cluster.ring.replicateAllUpTo=${to}`];
        await cluster.start([node]);
      }
      await hasReplicas(to);
      await cluster.check(nodes[0]);
    }
  },
);
