/** Tests that a node without a data directory does not report an empty list of streams while the nodes with disks are down. */
import t from 'tap';
import { until } from '../../support/until.js';
import { post, startNode } from '../cluster.js';

const root = t.testdir();
const warningsOf = async (node) => JSON.parse(await post(node, '/v2/streams.list', {})).warnings;

t.test('streams.list: names the stopped nodes of a cluster that has only streams', async (t) => {
  const stored = await startNode('node-1', { storage: { directory: root, bootstrap: 1 } });
  const diskless = await startNode('node-2', { cluster: { seeds: [stored.addresses.peers] } });
  t.teardown(() => Promise.all([stored.close(), diskless.close()]));
  await until(async () => JSON.parse(await post(diskless, '/v2/streams.delete', { stream: 'a' })).deleted === false);
  t.strictSame(await warningsOf(diskless), []);
  await stored.close();
  await until(() => diskless.mesh.cluster.members().length === 0);
  t.strictSame(await warningsOf(diskless), ['node-1 may retain data, but is not running or cannot be reached']);
});

t.test('streams.list: warns on a node that has never met the nodes with disks', async (t) => {
  const gateway = await startNode('node-3', { node: { role: 'gateway' } });
  t.teardown(() => gateway.close());
  t.match(await warningsOf(gateway), [/no node that stores them has responded/]);
  const serving = await startNode('node-4', {
    cluster: { seeds: [gateway.addresses.peers] },
    servers: [{ port: 0, bind: '127.0.0.1', protocol: 'durable-streams' }],
    streams: { defaultTtlSeconds: 600 },
  });
  t.teardown(() => serving.close());
  t.match(await warningsOf(serving), [/no node that stores them has responded/]);
});
