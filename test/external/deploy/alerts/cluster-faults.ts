/** Restarts, crashes and partitions in a cluster without disks. */
import type { Test } from 'tap';
import { Cluster, DEFAULT_TIMEOUTS } from '../../../processes/cluster.js';
import { until } from '../../../support/until.js';
import { chartLabels } from './labels.js';
import { apiOf, checkedAlerts, expectAlerts, metric, monitor, writeScript } from './monitored.js';

export async function clusterFaults(t: Test): Promise<void> {
  const cluster = await Cluster.start(4, (id) => [
    DEFAULT_TIMEOUTS,
    'drainSeconds=0',
    ...(id === 'node-4' ? ['node.role=gateway'] : []),
  ]);
  t.teardown(() => cluster.stop());
  const { nodes } = cluster;
  const [one, two, three, gateway] = nodes;
  // A second release in the same namespace has another size and another version of the script.
  const entry = writeScript(t, 'function on_message() end');
  const other = await Cluster.start(1, [`servers=[{port: 0, bind: 127.0.0.1, entry: '${entry}'}]`]);
  t.teardown(() => other.stop());
  const otherTargets = chartLabels('blog')('blog-0').map((labels) => ({ address: apiOf(other.nodes[0]), labels }));
  const prometheus = await monitor(t, nodes, { others: otherTargets });

  await prometheus.record(60);
  for (const node of nodes) {
    await node.end('SIGTERM');
    await prometheus.record(45, { down: [apiOf(node)] });
    await node.start();
    await cluster.agrees();
    await prometheus.record(15);
  }
  await prometheus.record(20 * 60);
  await expectAlerts(t, prometheus, 'a rolling restart', []);

  await prometheus.record(15);
  for (const node of [one, two]) for (const peer of [three, gateway]) cluster.cut(node, peer);
  await Promise.all([cluster.agrees([one, two]), cluster.agrees([three, gateway])]);
  await prometheus.record(180);
  cluster.heal();
  await cluster.agrees();
  await until(async () => (await metric(one, 'gaps_total')) > 0);
  await prometheus.record(15);
  const split = nodes.map(({ id }) => `LumeshViewsDiffer ${id}`);
  await expectAlerts(t, prometheus, 'an even split', [...split, 'LumeshGaps node-1'], ['LumeshGaps']);

  await prometheus.record(15);
  await gateway.end('SIGKILL');
  await cluster.agrees([one, two, three]);
  await prometheus.record(90, { down: [apiOf(gateway)] });
  await expectAlerts(
    t,
    prometheus,
    'a killed node',
    ['LumeshNodeDown node-4', 'LumeshNodeLost node-4'],
    ['LumeshGaps'],
  );
  const removed = [apiOf(gateway)];
  await prometheus.record(90, { removed });
  await expectAlerts(t, prometheus, 'a killed node that service discovery no longer lists', ['LumeshNodeLost node-4']);

  cluster.cut(one, three);
  for (const node of [one, three]) await until(async () => (await metric(node, 'peers{state="detour"}')) === 1);
  await prometheus.record(180, { removed, impaired: [one, three].map(apiOf) });
  await expectAlerts(
    t,
    prometheus,
    'a failed link',
    ['LumeshViewsDiffer node-1', 'LumeshViewsDiffer node-3'],
    ['LumeshNodeLost'],
  );

  cluster.cut(two, three);
  await Promise.all([cluster.agrees([one, two]), cluster.agrees([three])]);
  await prometheus.record(180, { removed });
  await expectAlerts(t, prometheus, 'one of three nodes is isolated', ['LumeshViewsDiffer node-3']);

  await prometheus.record(360, { removed: prometheus.targets.map(({ address }) => address) });
  t.strictSame(await prometheus.fired(), ['LumeshNotScraped'], 'service discovery lists no node');
  checkedAlerts.add('LumeshNotScraped');
}
