/** Release 0.9.0 repeats the base offset in every frame of a catch-up, and refuses such frames itself. */
import t from 'tap';
import { Cluster } from '../../processes/cluster.js';
import { callApi } from '../../storage/release-node.js';
import { MAIN } from '../../support/program.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

const LARGE = 'x'.repeat(200_000);

/** Returns a channel that the node leads. */
async function channelLedBy({ id, addresses }) {
  for (let i = 0; ; i++) {
    const body = JSON.stringify({ channel: `orders.${i}` });
    const response = await fetch(`http://${addresses.api}/v2/channels.get`, { method: 'POST', body });
    if ((await response.json()).history.replicas[0].node === id) return `orders.${i}`;
  }
}

async function storedMessages({ addresses }) {
  const metrics = await (await fetch(`http://${addresses.api}/metrics`)).text();
  return Number(/^lumesh_history_entries\S* (\d+)/m.exec(metrics)[1]);
}

t.test('Upgrade: a replica catches up on 1 MB from 0.9.0, and the reverse', { skip: baselineMissing }, async (t) => {
  const settings = ['history.0.channels=orders.*', 'history.0.size=100', 'cluster.profile=wan'];
  const cluster = await Cluster.start(1, settings, { program: buildBaseline('0.9.0') });
  t.teardown(() => cluster.stop());
  const upgraded = await cluster.add('node-2');
  upgraded.program = MAIN;
  await upgraded.start();
  await cluster.agrees();
  const { nodes } = cluster;
  const channels = await Promise.all(nodes.map(channelLedBy));
  const publish = (i, data) => callApi(nodes[i].addresses.api, 'publish', { channel: channels[i], data });
  const publishOnBoth = (text) =>
    Promise.all(nodes.map((node, i) => until(() => publish(i, text), `${node.id} commits a message`)));
  const losses = () => nodes.map((node) => node.logged('lost the connection to another node').length);

  await publishOnBoth('before');
  const earlier = losses();
  cluster.cut(...nodes);
  await until(() => losses().every((count, i) => count > earlier[i]), 'both nodes lose the session');
  const pending = nodes.flatMap((_, i) => Array.from({ length: 5 }, () => publish(i, LARGE)));
  for (const node of nodes)
    await until(async () => (await storedMessages(node)) === 7, `${node.id} stores its messages`);
  cluster.heal();
  await Promise.all(pending);
  await publishOnBoth('after');

  for (const [i, node] of nodes.entries()) {
    const { publications } = await callApi(node.addresses.api, 'history', { channel: channels[i], limit: -1 });
    t.equal(publications.filter(({ data }) => data === LARGE).length, 5, `${node.id} has replicated its messages`);
  }
  // The new node also logs the reason with which the other one closes the link.
  t.strictSame(upgraded.logged('unexpected'), [], 'neither node has refused a frame');
});
