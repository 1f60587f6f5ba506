import t from 'tap';
import type { Resolver } from '../../../src/core/ports.js';
import { Client, joiningNode, post, quietLog, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';

t.test('Gateways: find their only full node at a new address, and keep their clients', async (t) => {
  let full = await startNode('full');
  t.teardown(() => full.close());
  const lines = [];
  const count = (text: string) => lines.filter(({ message }) => message === text).length;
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
  lines.length = 0;
  full = await startNode('full');
  // The gateways would miss an earlier publish, and would close their clients to report that loss.
  await until(() => count('connected to another node') >= 2, 'both gateways are connected');
  const publish = () => post(full, '/v1/publish', { channel: 'news', data: 'hello' });
  await until(async () => JSON.parse(await publish()).delivered === 2, 'a publish reaches both clients');
  t.equal(count('notifying clients of missed messages'), 0);
});
