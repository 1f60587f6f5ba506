/** Restarts, crashes and partitions in a cluster without disks. */
import type { Test } from 'tap';
import { Cluster, DEFAULT_TIMEOUTS } from '../../../processes/cluster.js';
import { until } from '../../../support/until.js';
import { chartLabels } from './labels.js';
import { apiOf, checkedAlerts, expectAlerts, metric, monitor, writeScript } from './monitored.js';

/** Starts and monitors three full nodes and a gateway. */
async function startMonitored(t: Test, settings: readonly string[], { direct = false } = {}) {
  const settingsOf = (id: string) => (id === 'node-4' ? [...settings, 'node.role=gateway'] : settings);
  const cluster = await Cluster.start(4, settingsOf, { direct });
  t.teardown(() => cluster.stop());
  // A second release in the same namespace has another size and another version of the script.
  const entry = writeScript(t, 'function on_message() end');
  const other = await Cluster.start(1, [`servers=[{port: 0, bind: 127.0.0.1, entry: '${entry}'}]`]);
  t.teardown(() => other.stop());
  const labelsOf = await chartLabels('blog');
  const others = labelsOf('blog-0').map((labels) => ({ address: apiOf(other.nodes[0]), labels }));
  return { cluster, prometheus: await monitor(t, cluster.nodes, { others }) };
}

export async function rollingRestart(t: Test): Promise<void> {
  // The nodes have long timeouts and no fault proxies. Otherwise a pause of this process would be a real partition.
  const { cluster, prometheus } = await startMonitored(t, ['drainSeconds=0'], { direct: true });
  const { nodes } = cluster;

  await prometheus.record(60);
  for (const node of nodes) {
    t.equal(await node.end('SIGTERM'), 0, `${node.id} exits normally`);
    await prometheus.record(45, { down: [apiOf(node)] });
    await node.start();
    await cluster.agrees();
    await prometheus.record(15);
  }
  await prometheus.record(20 * 60);
  await expectAlerts(t, prometheus, 'a rolling restart', []);
  t.strictSame(
    nodes.flatMap((node) => node.logged('messages may have been missed')),
    [],
    'no node logs a gap',
  );

  const [first] = nodes;
  await first.end('SIGTERM');
  first.flags = [...first.flags, 'cluster.ring.replicas=5'];
  await first.start();
  await cluster.agrees();
  await prometheus.record(17 * 60);
  await expectAlerts(t, prometheus, 'one node has another setting', ['LumeshSettingsDiffer cluster.ring.replicas']);
}

export async function clusterFaults(t: Test): Promise<void> {
  const { cluster, prometheus } = await startMonitored(t, [DEFAULT_TIMEOUTS]);
  const { nodes } = cluster;
  const [one, two, three, gateway] = nodes;

  await prometheus.record(15);
  const gapsBefore = await metric(one, 'gaps_total');
  for (const node of [one, two]) for (const peer of [three, gateway]) cluster.cut(node, peer);
  await Promise.all([cluster.agrees([one, two]), cluster.agrees([three, gateway])]);
  await prometheus.record(180);
  cluster.heal();
  await cluster.agrees();
  await until(async () => (await metric(one, 'gaps_total')) > gapsBefore);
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
