/** A wrong `cluster.witnessUrl`, and a node that has stopped serving. */
import type { Test } from 'tap';
import { Cluster, DEFAULT_TIMEOUTS } from '../../../processes/cluster.js';
import { startLoadBalancer } from '../../../processes/load-balancer.js';
import { until } from '../../../support/until.js';
import { apiOf, expectAlerts, metric, monitor } from './monitored.js';

export async function witnessFaults(t: Test): Promise<void> {
  let targets: string[] = [];
  const [secret, url] = await startLoadBalancer(t, () => targets);
  const cluster = await Cluster.start(2, (id) => [
    DEFAULT_TIMEOUTS,
    secret,
    ...(id === 'node-2' ? [url, 'node.role=gateway'] : []),
  ]);
  t.teardown(() => cluster.stop());
  const [node, gateway] = cluster.nodes;
  const prometheus = await monitor(t, cluster.nodes);

  await until(async () => (await metric(gateway, 'witness_failing')) === 1);
  await prometheus.record(660);
  await expectAlerts(t, prometheus, 'a URL that leads to no node', ['LumeshWitnessFailing node-2']);

  targets = cluster.nodes.map(apiOf);
  cluster.cut(node, gateway);
  await until(async () => (await metric(gateway, 'cut_off')) === 1);
  await prometheus.record(90, { impaired: targets });
  await expectAlerts(t, prometheus, 'a gateway that is cut off', ['LumeshNodeCutOff node-2'], ['LumeshGaps']);
}
