/** Tests lumesh-client's main methods against one real node. scenarios.ts covers failures and the other runtimes. */
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { scripted } from '../adapters/centrifuge/servers.js';
import { startNode } from '../node/cluster.js';
import { temporaryDirectory } from '../support/directories.js';
import { claimPorts } from '../support/ports.js';

const SCRIPT = `function on_call(request)
  if request.method == "double" then return request.data * 2 end
  return false, 404, "unknown method"
end`;

const node = await startNode('node-1', {
  servers: [scripted(t, SCRIPT, { protocol: 'websocket' })],
  storage: { directory: temporaryDirectory(t), bootstrap: 1, minFreeBytes: 2 ** 24 },
  history: [
    { channels: ['orders.*'], durable: true },
    { channels: ['board'], map: {} },
  ],
});
t.teardown(() => node.close());
const url = `http://${node.addresses.api}`;
const lumesh = new Lumesh({ url });

t.test('lumesh-client: publishes once for each key, and reads the history', async (t) => {
  const first = await lumesh.publish('orders.1', 'paid', { idempotencyKey: 'a' });
  const again = await lumesh.publish('orders.1', 'paid', { idempotencyKey: 'a' });
  t.match(again, { duplicate: true, position: first.position });
  await lumesh.batch([{ channel: 'orders.1', data: 'shipped' }]);
  t.match(await lumesh.history('orders.1'), { messages: [{ data: 'paid' }, { data: 'shipped' }] });
});

t.test('lumesh-client: a large broadcast publishes nothing if a name cannot be encoded', async (t) => {
  const channels = ['orders.2', ...Array.from({ length: 1000 }, (_, i) => `news.${i}`), 7n];
  await t.rejects(lumesh.broadcast(channels, 'paid'), /BigInt/);
  t.strictSame((await lumesh.history('orders.2')).messages, []);
});

t.test('lumesh-client: writes to a map', async (t) => {
  for (const key of ['ann', 'bob']) await lumesh.map.set('board', key, 'here');
  await lumesh.map.remove('board', 'ann');
  t.match(await lumesh.map.get('board'), { entries: [{ key: 'bob', data: 'here' }] });
});

t.test('lumesh-client: returns the result or the refusal of a script', async (t) => {
  t.equal(await lumesh.callScript('double', 21), 42);
  await t.rejects(lumesh.callScript('other'), { code: 'script_refused', scriptCode: 404 });
});

t.test('lumesh-client: a worker receives a failed job again', async (t) => {
  await lumesh.publish('orders.jobs', 'resize');
  const [stop, attempts] = [new AbortController(), []];
  const handler = ({ data }) => {
    attempts.push(data);
    if (attempts.length === 1) throw new Error('not yet');
    stop.abort();
  };
  const options = { start: 'oldest', retryDelaySeconds: () => 0, onError() {}, signal: stop.signal };
  await lumesh.work('orders.jobs', 'workers', handler, options);
  t.strictSame(attempts, ['resize', 'resize']);
});

t.test('lumesh-client: uses the next address if one refuses the connection', async (t) => {
  const [closed] = await claimPorts(1);
  const client = new Lumesh({ url: [`http://127.0.0.1:${closed}`, url] });
  for (const value of [1, 2]) t.equal(await client.callScript('double', value), value * 2);
});
