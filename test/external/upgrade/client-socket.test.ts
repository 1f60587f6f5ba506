/** Tests lumesh-client's WebSocket against a node of the previous release. */
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { stopWallClock, watchSockets } from '../../clients/sockets.js';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { baselineMissing, buildBaseline } from './baseline.js';

t.test('lumesh-client with ws://: publishes to the baseline', { skip: baselineMissing }, async (t) => {
  const users = 'access.users=[{username: shop, password: only-for-this-test}]';
  const cluster = new DurableCluster(t, ['storage.bootstrap=1', 'api.connectionRequestsPerSecond=10', users]);
  const [node] = await cluster.add(1);
  node.program = buildBaseline();
  await cluster.start();
  const client = new Lumesh({ url: `ws://${node.addresses.api}`, user: 'shop', password: 'only-for-this-test' });
  const { open, carried } = watchSockets(t);
  stopWallClock(t);
  await open(client);
  await t.rejects(client.publish('a b', 'invalid'), { code: 'invalid_argument', field: 'channel' });
  await client.publish('orders.first', 'waits for the storage');
  // Most of these exceed the connection's rate limit.
  const texts = Array.from({ length: 50 }, (_, i) => `text ${i}`);
  await Promise.all(texts.map((text) => client.publish('orders.a', text, { idempotencyKey: null })));
  t.ok(['invalid', ...texts].every(carried));
  const stored = await Array.fromAsync(client.messages('orders.a'), ({ data }) => data);
  t.strictSame(stored.sort(), texts.sort());
});
