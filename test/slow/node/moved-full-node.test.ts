import t from 'tap';
import type { Resolver } from '../../../src/core/ports.js';
import { Client, joiningNode, post, quietLog, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';

t.test('Gateways: find their only full node at a new address, and keep their clients', async (t) => {
  let full = await startNode('full');
  t.teardown(() => full.close());
  const lines = [];
  let lookups = 0;
  const names: Resolver = {
    resolve(_seed, done) {
      lookups++;
      setImmediate(done, { ok: true, addresses: [full.addresses.peers] });
    },
  };
  const settings = { node: { role: 'gateway' as const }, cluster: { seeds: [full.addresses.peers] } };
  for (const id of ['gateway-1', 'gateway-2']) {
    const gateway = await joiningNode(id, settings, quietLog(lines), names);
    t.teardown(() => gateway.close());
    await gateway.ready;
    const client = await Client.open(gateway.addresses.clients[0]);
    t.teardown(() => client.close());
    await client.request({ op: 'subscribe', channel: 'news' });
  }

  const before = lookups;
  await full.close();
  t.ok(lookups >= before + 2, 'the gateways resolve their seed as soon as the full node leaves');
  full = await startNode('full');
  // The full node reports any publish before these sessions as lost, and the gateways then close their clients.
  const sessions = () => full.mesh.cluster.members().filter(({ connected, mayBeOwed }) => connected && mayBeOwed);
  await until(() => sessions().length === 2, 'both gateways are connected');
  const publish = () => post(full, '/v1/publish', { channel: 'news', data: 'hello' });
  await until(async () => JSON.parse(await publish()).delivered === 2, 'a publish reaches both clients');
  const notices = lines.filter(({ message }) => message === 'notifying clients of missed messages');
  t.strictSame(notices, [], 'no client is told that it missed a message');
});
