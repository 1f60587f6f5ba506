/** `cluster.witnessUrl` in a cluster that still has a node of release 0.11.0. */
import t from 'tap';
import { status } from '../../cli/running.js';
import { Cluster, DEFAULT_TIMEOUTS } from '../../processes/cluster.js';
import { startLoadBalancer } from '../../processes/load-balancer.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

t.test('Upgrade: a 0.11.0 node is not a witness, but counts for its side', { skip: baselineMissing }, async (t) => {
  let targets: string[] = [];
  const [secret, url] = await startLoadBalancer(t, () => targets);
  const settings = [DEFAULT_TIMEOUTS, secret];
  const cluster = await Cluster.start(1, settings, { program: buildBaseline('0.11.0') });
  t.teardown(() => cluster.stop());
  settings.push(url);
  for (const id of ['node-2', 'node-3']) await (await cluster.add(id)).start();
  await cluster.agrees();
  targets = cluster.nodes.map(({ addresses }) => addresses.clients[0]);
  const [older, upgraded, victim] = cluster.nodes;
  const readiness = ({ addresses }) => status(addresses.api, '/readyz');

  for (const node of [older, upgraded]) cluster.cut(victim, node);
  await until(async () => (await readiness(victim)) === 503);
  t.strictSame(await Promise.all([older, upgraded].map(readiness)), [200, 200]);
  cluster.heal();
  await until(async () => (await readiness(victim)) === 200);
});
