/** Tests that clients cannot read data that is meant for backends, or suppress the writes of others. */
import t from 'tap';
import { ConsumerSubscriptions } from '../../src/core/history/consumers/client/subscriptions.js';
import { createHandle } from '../../src/library/node-handle.js';
import { scripted, shipped } from '../adapters/centrifuge/servers.js';
import { APP, listener } from '../adapters/pusher/harness.js';
import { failure } from '../library/embedded.js';
import { Client, loadSettings, post, startNode } from '../node/cluster.js';
import { openWith, TOKEN_SECRET, tokenOf } from '../node/tokens.js';
import { temporaryDirectory } from '../support/directories.js';
import { extendDeadlines } from '../support/long-timeouts.js';
import { until } from '../support/until.js';

t.after(extendDeadlines());

const webSocket = { port: 0, bind: '127.0.0.1' };
const token = { hmacSecret: TOKEN_SECRET };
const PATTERN_SCRIPT = `
  local access = require("access").enforce()
  function on_handshake(_, headers, server) return access.handshake(headers, server) end
  function on_message(msg)
    local conn, pattern = mix.connection(), mix.json_decode(msg.data).pattern
    conn:send(mix.json_encode({ result = access.refusal(conn, "subscribe", pattern) or conn:psubscribe(pattern) or "ok" }))
  end`;
const gateway = await startNode('gateway', {
  clients: { token, subscribe: ['*'], publish: ['*'] },
  servers: [
    webSocket,
    shipped(),
    listener(APP),
    { ...webSocket, options: [{ name: 'inherit_clients', value: false }] },
    scripted(t, PATTERN_SCRIPT, { protocol: 'websocket' }),
  ],
});

async function login(t, user, node = gateway) {
  const client = await (user ? openWith(node, await tokenOf(user)) : Client.open(node.addresses.clients[3]));
  t.teardown(() => client.close());
  return client;
}

async function centrifugeClient(t) {
  const client = await Client.open(gateway.addresses.clients[1], '/connection/websocket');
  t.teardown(() => client.close());
  await client.request({ id: 1, connect: { token: await tokenOf('eve') } });
  return client;
}

const early = await login(t, 'eve');
const earlyResponse = await early.request({ op: 'subscribe', channel: 'events-push' });

const webhook = { consumer: 'hook', url: `http://${gateway.addresses.api}/unused`, secret: `whsec_${'A'.repeat(32)}` };
const settings = {
  cluster: { seeds: [gateway.addresses.peers] },
  storage: { directory: temporaryDirectory(t), bootstrap: 1 },
  clients: { token, subscribe: ['chat:*'], publish: ['chat:*', 'plain'] },
  consumers: { webhooks: [{ ...webhook, channel: 'events-push', deadLetterChannel: 'events-failed' }] },
  history: [
    { channels: ['user:*'], durable: true, forward: [{ to: 'events-push' }] },
    { channels: ['events-*', 'chat:*'], durable: true },
    { channels: ['map:*'], map: { clients: ['set', 'remove'] } },
    { channels: ['cursors'], map: { clients: ['set'], clientKey: 'client' } },
  ],
};
const storage = await startNode('storage', settings);
const backend = createHandle(storage, 1_000_000);
t.teardown(async () => {
  await gateway.close();
  await storage.close();
});
for (const node of [backend, createHandle(gateway, 1000)])
  await until(async () => (await failure(node.publish('chat:0', 'x'))) === null);

const call = async (method, params) => JSON.parse(await post(storage, `/v2/${method}`, params));

t.test("Centrifugo JSON clients: receive a dead letter and its retry without the worker's error", async (t) => {
  const pool = { channel: 'chat:1', consumer: 'workers' };
  await backend.publish('chat:1', '1');
  const client = await centrifugeClient(t);
  for (const channel of ['chat:1', 'chat:1:dead']) await client.request({ id: 2, subscribe: { channel } });
  const { messages } = await call('consumers.pull', { ...pool, maxAttempts: 1 });
  await call('consumers.release', { ...pool, leases: [messages[0].lease], error: 'cannot reach admin@db' });
  await call('consumers.pull', { ...pool, maxAttempts: 1 });
  t.strictSame(JSON.parse(await client.text()).push, { channel: 'chat:1:dead', pub: { data: 1, offset: 1 } });
  await call('consumers.retry', pool);
  t.strictSame(JSON.parse(await client.text()).push, { channel: 'chat:1', pub: { data: 1, offset: 2 } });
  t.equal((await backend.history('chat:1')).messages[1].retryOf.error, 'cannot reach admin@db');
});

t.test('Forwarding targets: a node without history rules denies them in every client protocol', async (t) => {
  const [client, centrifuge] = [await login(t, 'eve'), await centrifugeClient(t)];
  for (const channel of ['events-push', 'events-push:dead', 'events-failed']) {
    for (const op of ['subscribe', 'history', 'publish'])
      t.match(await client.request({ op, channel, data: 1 }), { code: 'forbidden', error: /forwarding rule/ });
    t.match(await centrifuge.request({ id: 2, subscribe: { channel } }), { error: { code: 103 } });
    t.match(await centrifuge.request({ id: 3, publish: { channel, data: 1 } }), { error: { code: 103 } });
    t.equal((await fetch(`http://${gateway.addresses.clients[3]}/sse?channel=${channel}`)).status, 403);
  }
  const pusher = await Client.open(gateway.addresses.clients[2], `/app/${APP.key}?protocol=7`);
  t.teardown(() => pusher.close());
  await pusher.text();
  t.match(await pusher.request({ event: 'pusher:subscribe', data: { channel: 'events-push' } }), {
    event: 'pusher:subscription_error',
    data: /forwarding rule/,
  });
  t.match(await client.request({ op: 'subscribe', channel: 'events-news' }), { success: true });
});

t.test('Forwarding targets: a client that subscribed before the rule existed is disconnected', async (t) => {
  t.match(earlyResponse, { success: true });
  t.equal((await early.closed).code, 1013);
});

t.test('Forwarding targets: access.refusal denies a pattern that matches one', async (t) => {
  const client = await Client.open(gateway.addresses.clients[4], `/?token=${await tokenOf('eve')}`);
  t.teardown(() => client.close());
  for (const pattern of ['*', 'events-*', '*:dead'])
    t.match(await client.request({ pattern }), { result: /forwarding rule/ });
  t.strictSame(await client.request({ pattern: 'news-*' }), { result: 'ok' });
});

t.test(
  'Forwarding targets: a client whose subscribe is in progress when the rule appears is disconnected',
  async (t) => {
    const opens = t.capture(ConsumerSubscriptions.prototype, 'open');
    const client = await login(t, 'eve');
    client.send({ op: 'subscribe', channel: 'events-later', consumer: 'phone' });
    await until(() => opens.calls.length === 1);
    const consumers = { webhooks: [{ ...settings.consumers.webhooks[0], deadLetterChannel: 'events-later' }] };
    storage.reload(loadSettings('storage', { ...settings, consumers }));
    t.equal((await client.closed).code, 1013);
  },
);

t.test('Forwarding targets: stay denied after a reload that drops the rule and widens the channel rules', async (t) => {
  const clients = { ...settings.clients, subscribe: ['*'] };
  storage.reload(loadSettings('storage', { ...settings, clients, history: settings.history.slice(1) }));
  const client = await login(t, 'eve', storage);
  t.match(await client.request({ op: 'subscribe', channel: 'events-news' }), { success: true });
  t.match(await client.request({ op: 'subscribe', channel: 'events-push' }), { code: 'forbidden' });
});

for (const channel of ['chat:keys', 'plain'])
  t.test(`Idempotency keys: a client's key on ${channel} suppresses only its own retries`, async (t) => {
    const publish = async (user, data, node?) => {
      const response = await (await login(t, user, node)).request({ op: 'publish', channel, data, key: '1' });
      return response.error ?? response.duplicate ?? false;
    };
    t.equal(await publish('ann', 'a'), false);
    t.equal(await publish('bob', 'a'), false);
    t.equal(await publish('', 'a'), false);
    t.equal(await publish('', 'b'), false);
    t.notOk((await backend.publish(channel, 'a', { idempotencyKey: '1' })).duplicate);
    t.equal(await publish('ann', 'a', storage), true);
    t.equal(await publish('', 'b'), true);
    if (channel !== 'plain') t.equal((await backend.history(channel)).messages.length, 5);
  });

t.test("Idempotency keys: a client's key on a map suppresses only its own retries", async (t) => {
  const set = async (user, channel, key, idempotencyKey = '1') => {
    const client = await login(t, user);
    client.send({ op: 'subscribe', channel, map: true });
    client.send({ op: 'set', channel, key, data: 'x', idempotencyKey, id: 1 });
    for (;;) {
      const response = JSON.parse(await client.text());
      if (response.id) return response.error ?? response.duplicate ?? false;
    }
  };
  for (const [i, user] of ['ann', 'bob', '', ''].entries()) t.equal(await set(user, 'map:1', `k${i}`), false);
  await backend.map.set('map:1', 'backend', 'x', { idempotencyKey: '1' });
  t.equal((await backend.map.get('map:1')).entries.size, 5);
  t.equal(await set('ann', 'map:1', 'k0'), true);
  t.match(await set('ann', 'map:1', 'k0', 'k'.repeat(256)), /1 to 255 bytes/);
  for (const _ of [1, 2]) t.equal(await set('', 'cursors', ''), false);
});
