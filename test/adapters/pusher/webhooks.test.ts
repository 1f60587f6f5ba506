/** The requests that an app's webhooks send. */
import t from 'tap';
import { startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { APP, backend, listener, metricsOf, query, RawClient, webhookReceiver } from './harness.js';

const [hooks, filtered] = [await webhookReceiver(t), await webhookReceiver(t)];
const webhooks = [
  { url: hooks.url },
  { url: filtered.url, channels: 'private-orders.*', headers: { 'X-Tenant': 'shop', Authorization: 'Bearer a' } },
];
const app = { ...APP, channelPrefix: 'a.', clientEvents: true, limits: { clientEventsPerSecond: 1000 }, webhooks };
const node = await startNode('node', { servers: [listener<object>(app)] });
t.teardown(() => node.close());
const sdk = backend(node);

async function subscriber(t: Parameters<typeof RawClient.connect>[0], name: string, user?: string): Promise<RawClient> {
  const client = await RawClient.connect(t, node);
  await client.subscribe(name, sdk.authorizeChannel(client.socketId, name, user ? { user_id: user } : undefined));
  return client;
}

t.test(
  'Pusher webhooks: have the configured headers and channels, and the spelling that the PHP SDK needs',
  async (t) => {
    for (const name of ['private-news', 'private-orders.1']) (await subscriber(t, name)).send('client-a', 1, name);
    await until(() => hooks.of('private-news').length === 2 && filtered.of('private-orders.1').length === 2);
    t.strictSame(filtered.of('private-news'), []);
    const [{ rawHeaders, headers }] = filtered.requests;
    t.match(headers, { 'x-tenant': 'shop', authorization: 'Bearer a' });
    t.strictSame(
      rawHeaders.filter((name) => /^x-pusher/i.test(name)),
      ['X-Pusher-Key', 'X-Pusher-Signature'],
    );
  },
);

t.test('Pusher webhooks: 150 client events of 9 KB arrive in order, in requests of at most maxBodyBytes', async (t) => {
  const client = await subscriber(t, 'private-large');
  const sent = Array.from({ length: 150 }, (_, i) => String(i).padEnd(4500, 'é'));
  for (const data of sent) client.send('client-a', data, 'private-large');
  await until(() => hooks.of('private-large', 'client_event').length === sent.length);
  const received = hooks.events.filter(({ channel, data }) => channel === 'private-large' && data !== undefined);
  t.ok(received.every(({ data }, i) => data === sent[i]));
  t.ok(hooks.requests.every(({ body }) => Buffer.byteLength(body) <= 65_536));
});

t.test('Pusher webhooks: a user who returns within the grace period causes no events', async (t) => {
  const name = 'presence-reload';
  const watcher = await subscriber(t, name, 'bob');
  const page = await subscriber(t, name, 'ann');
  page.socket.close();
  await until(() => node.mesh.subscriptions.subscribersOf(`a.${name}`) === 1);
  t.strictSame(await query(sdk, `/channels/${name}/users`), { users: [{ id: 'bob' }, { id: 'ann' }] });
  await subscriber(t, name, 'ann');
  await subscriber(t, name, 'carol');
  await until(() => hooks.of(name).includes('member_added carol'));
  t.strictSame(hooks.of(name, 'member'), ['member_added bob', 'member_added ann', 'member_added carol']);
  t.strictSame(
    (await watcher.drain()).map(({ event }) => event),
    Array(2).fill('pusher_internal:member_added'),
  );
});

t.test(
  'Pusher webhooks: an endpoint that is down retains at most webhookBytes, and another is unaffected',
  async (t) => {
    const [down, healthy] = [await webhookReceiver(t), await webhookReceiver(t)];
    down.failures.push(...Array(100).fill(503));
    const servers = [
      listener<object>({ ...APP, graceSeconds: 0, webhooks: [{ url: down.url }, { url: healthy.url }] }),
    ];
    const own = await startNode('own', { webhookBytes: 100_000, servers });
    t.teardown(() => own.close());
    const client = await RawClient.connect(t, own);
    const subscribeRound = async (round) => {
      for (let i = 0; i < 20; i++) client.send('pusher:subscribe', { channel: `${round}-${i}` });
      await until(() => healthy.events.length === 20 * round);
    };
    for (let round = 1; round <= 10; round++) await subscribeRound(round);
    const metrics = await metricsOf(own);
    t.ok(metrics.webhook_bytes > 0 && metrics.webhook_bytes <= 100_000);
    t.ok(metrics['drops_total{reason="webhook_memory_full"}'] > 100);
    t.ok(own.mesh.presence.counts()!.notifying < 100, 'the mesh has released the channels of dropped events');
    down.failures.length = 0;
    await until(() => down.of('10-19').length === 1, 'the newest events are delivered');

    const countDrops = async () => (await metricsOf(own))['drops_total{reason="webhook_memory_full"}'];
    const earlierDrops = await countDrops();
    await until(async () => (await metricsOf(own)).webhook_bytes === 0);
    down.failures.push(...Array(100).fill(503));
    for (let round = 11; round <= 20; round++) await subscribeRound(round);
    t.ok((await countDrops()) > earlierDrops, 'a second outage reaches the limit again');
    down.failures.length = 0;
  },
);
