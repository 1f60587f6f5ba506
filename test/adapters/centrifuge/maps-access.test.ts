/** The parts of maps that depend on lumesh's own settings: scripts, proxies, limits, transports and API users. */
import { fileURLToPath } from 'node:url';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { Centrifuge } from 'centrifuge';
import { EventSource } from 'eventsource';
import t, { type Test } from 'tap';
import { startNode } from '../../node/cluster.js';
import { callApi, MapCopy } from './map-copy.js';
import { ProxyBackend, RawClient } from './proxy-backend.js';
import { connect, next, SECRET, scripted, shipped, sign, urlOf } from './servers.js';

const LUA = `
function on_connect() return { user = "ann" } end
function on_publish(request)
  if request.removed then return false, 1000, "keep " .. request.key end
  if request.key == "live" then return { skip_history = true } end
  return { data = '"' .. request.key .. '"', tags = { by = request.user } }
end`;
const backend = await new ProxyBackend().listen();
const [PLAIN, PROXIES, SCRIPT, NO_HOOK, TOKENS, CLOSED, LIMITED, DROPPING, UNUSED_PROXY, UNUSED_BAN] = Array(10).keys();
const clients: ('set' | 'remove')[] = ['set', 'remove'];
const node = await startNode('node-1', {
  servers: [
    shipped({ publish: 'chat' }),
    shipped(backend.options('subscribe', 'publish')),
    scripted(t, LUA, { options: shipped({ subscribe: '*' }).options }),
    scripted(t, ''),
    shipped({ token_hmac_secret: SECRET }),
    shipped({ client_publish: false }),
    shipped({ publishes_per_second: '0' }),
    shipped({}, { slowConsumerPolicy: 'drop' }),
    // Loading proxies.lua satisfies the startup check for unenforced options.
    scripted(t, 'require "proxies"', { options: shipped(backend.options('publish')).options }),
    scripted(t, 'require "proxies"', { options: shipped({ client_publish: false }).options }),
  ],
  history: [
    { channels: ['open:*'], size: 100, map: { clients } },
    { channels: ['read-only'], size: 100, map: {} },
    { channels: ['feed'], size: 10 },
    { channels: ['user:*'], size: 100, map: { clients, clientKey: 'user' } },
    { channels: ['small:*'], size: 100, map: { clients, maxKeys: 1, maxBytes: 1024 } },
  ],
  access: {
    users: [
      { username: 'all', password: 'key of all', roles: ['read', 'write'] },
      { username: 'reader', password: 'key of reader', roles: ['read'] },
      { username: 'publisher', password: 'key of publisher', roles: ['publish'] },
      { username: 'tenant', password: 'key of tenant', roles: ['read', 'write'], channels: ['open:tenant'] },
    ],
  },
});
t.teardown(async () => {
  await node.close();
  backend.close();
});

const call = (method: string, request: object | string, user = 'all') =>
  callApi(node.addresses.api, method, request, `key of ${user}`);
const open = (t: Test, server: number, channel: string, options = {}) =>
  MapCopy.open(connect(t, urlOf(node, server), options), channel);
const http = (path: string): string => `http://${node.addresses.clients[PLAIN]}${path}`;

t.test('Map writes: map.clients is the grant, and the listener can restrict it', async (t) => {
  const write = async (server: number, channel = 'open:1', options = {}) =>
    (await open(t, server, channel, options)).subscription.publish('k', 1).then(
      () => 'ok',
      ({ code }) => code,
    );
  t.equal(await write(PLAIN), 'ok', 'clients.publish does not apply');
  t.equal(await write(NO_HOOK), 'ok');
  t.equal(await write(CLOSED), 103);
  t.equal(await write(UNUSED_PROXY), 103, 'without on_publish, the proxy cannot approve the write');
  t.equal(await write(UNUSED_BAN), 103);
  t.equal(await write(LIMITED), 111);
  t.equal(await write(PLAIN, 'user:1'), 103, 'an anonymous client has no key');
  const anonymous = connect(t, urlOf(node, TOKENS), { token: await sign({ sub: '' }) });
  const copy = await MapCopy.open(anonymous, 'open:1', { token: await sign({ sub: '', channel: 'open:1' }) });
  await t.rejects(copy.subscription.publish('k', 1), { code: 103 }, 'allow_publish_for_anonymous is off');
});

t.test('Map writes: on_publish sees the effective key, and can deny or change the write', async (t) => {
  const copy = await open(t, SCRIPT, 'user:2');
  await copy.subscription.publish('other', 1);
  t.strictSame(await copy.with('ann'), { ann: 'ann' });
  t.match(copy.updates, [{ tags: { by: 'ann' } }]);
  await t.rejects(copy.subscription.remove('other'), { code: 1000, message: 'keep ann' });
  await t.rejects((await open(t, SCRIPT, 'open:2')).subscription.publish('live', 1), { code: 108 });
});

t.test('Map proxies: the subscribe proxy decides who can subscribe', async (t) => {
  backend.respond = ({ body }) => (body.channel === 'open:no' ? '{"error":{"code":403}}' : '{"result":{"data":7}}');
  const client = connect(t, urlOf(node, PROXIES));
  t.match(await next(new MapCopy(client, 'open:no').subscription, 'unsubscribed'), { code: 403 });
  const { subscription } = new MapCopy(client, 'open:yes');
  t.match(await next(subscription, 'subscribed'), { data: 7 });
});

t.test('Map proxies: the publish proxy decides each write that the rule allows', async (t) => {
  backend.respond = () => '{"result":{}}';
  const [copy, readOnly] = [await open(t, PROXIES, 'open:proxied'), await open(t, PROXIES, 'read-only')];
  const { subscription } = copy;
  backend.requests.length = 0;
  await t.rejects(readOnly.subscription.publish('k', 1), { code: 103 });
  t.strictSame(backend.requests, [], 'the backend does not see a write that the rule denies');

  backend.respond = () => '{"result":{"key":"k","data":"checked"}}';
  await subscription.publish('k', 1);
  t.strictSame(await copy.with('k'), { k: 'checked' });
  for (const [response, code] of [
    ['{"error":{"code":403}}', 403],
    [500, 100],
    ['{"result":{"key":"other"}}', 108],
    ['{"result":{"key_mode":"if_new"}}', 108],
  ] as const) {
    backend.respond = () => response;
    await t.rejects(subscription.publish('k', 2), { code });
    await t.rejects(subscription.remove('k'), { code });
  }
  t.match((await call('map_read_state', { channel: 'open:proxied', limit: -1 })).result.entries, {
    length: 1,
    0: { key: 'k', data: 'checked' },
  });
  backend.respond = () => '{"result":{}}';
  await subscription.remove('k');
  const writes = backend.requests.map(({ kind, body: { channel, key, data, removed } }) => [
    kind,
    channel,
    key,
    data,
    removed,
  ]);
  t.strictSame(writes[0], ['publish', 'open:proxied', 'k', 1, undefined]);
  t.strictSame(writes.at(-1), ['publish', 'open:proxied', 'k', undefined, true]);
});

t.test('Map proxies: a node refuses to start with the option of a map proxy', async (t) => {
  for (const kind of ['map_publish', 'map_remove'])
    await t.rejects(
      startNode('node-2', { servers: [shipped(backend.options(kind))] }),
      new RegExp(`${kind}_proxy is not supported; set publish_proxy`),
    );
});

t.test('Map limits: a write that exceeds one gets error 106 with the setting', async (t) => {
  const { subscription } = await open(t, PLAIN, 'small:1');
  await subscription.publish('a', 1);
  await t.rejects(subscription.publish('b', 1), { code: 106, message: /map.maxKeys/ });
  t.match(await call('map_publish', { channel: 'small:1', key: 'a', data: 'x'.repeat(2000) }), {
    error: { code: 106, message: /map.maxBytes/ },
  });
});

for (const transport of ['http_stream', 'sse'] as const) {
  t.test(`Map transports: a client subscribes and writes over ${transport}`, async (t) => {
    const channel = `open:${transport}`;
    await call('map_publish', { channel, key: 'a', data: 1 });
    const endpoint = http(`/connection/${transport}`);
    const client = new Centrifuge([{ transport, endpoint }], {
      emulationEndpoint: http('/emulation'),
      eventsource: EventSource,
    });
    t.teardown(() => client.disconnect());
    client.connect();
    const copy = await MapCopy.open(client, channel);
    t.strictSame(copy.values, { a: 1 });
    await copy.subscription.remove('a');
    await copy.subscription.publish('b', 2);
    t.strictSame(await copy.with('b'), { b: 2 });
  });
}

t.test('Map transports: server-side and unidirectional subscriptions are refused with the reason', async (t) => {
  const reason = /a map needs a map subscription/;
  const client = connect(t, urlOf(node, TOKENS), { token: await sign({ sub: 'ann', channels: ['open:1'] }) });
  t.match(await next(client, 'disconnected'), { code: 3508, reason });
  for (const request of [{}, { type: 1, phase: 2 }]) {
    const body = JSON.stringify({ subs: { 'open:1': request } });
    const text = await (await fetch(http('/connection/uni_http_stream'), { method: 'POST', body })).text();
    t.match(JSON.parse(text), { disconnect: { code: 3508, reason } });
  }
});

t.test('Map subscriptions: an override that turns off recovery is refused', async (t) => {
  const socket = await RawClient.open(urlOf(node, TOKENS));
  t.teardown(() => socket.socket.close());
  await socket.call('connect', { token: await sign({ sub: 'ann' }) });
  const token = await sign({ sub: 'ann', channel: 'open:1', override: { force_recovery: { value: false } } });
  t.equal(await socket.outcome('subscribe', { channel: 'open:1', type: 1, phase: 2, token }), 'error 108');
});

t.test('Map subscriptions: a listener that drops messages refuses them', async (t) => {
  const { subscription } = new MapCopy(connect(t, urlOf(node, DROPPING)), 'open:1');
  t.match(await next(subscription, 'unsubscribed'), { code: 108, reason: /slowConsumerPolicy/ });
});

t.test('getState: a client receives what was published while it loaded the state', async (t) => {
  const getState = async () => {
    const { offset, epoch } = (await call('history', { channel: 'feed', limit: 0 })).result;
    await call('publish', { channel: 'feed', data: 'meanwhile' });
    return { offset, epoch };
  };
  const subscription = connect(t, urlOf(node, PLAIN)).newSubscription('feed', { getState });
  subscription.subscribe();
  t.match(await next(subscription, 'publication'), { data: 'meanwhile' });
});

t.test('Map API: roles and channel patterns apply to each call of a batch', async (t) => {
  const methods = ['map_publish', 'map_remove', 'map_clear', 'map_read_state', 'map_stats'];
  const allowed = async (user: string, channel: string) => {
    const commands = methods.map((method) => ({ [method]: { channel, key: 'k', data: 1 } }));
    const { replies } = await call('batch', { commands }, user);
    return replies.map(({ error }: { error?: { code: number } }) => error?.code ?? 'ok');
  };
  t.strictSame(await allowed('reader', 'open:3'), [103, 103, 103, 'ok', 'ok']);
  t.strictSame(await allowed('publisher', 'open:3'), ['ok', 'ok', 'ok', 103, 103]);
  t.strictSame(await allowed('tenant', 'open:3'), Array(5).fill(103));
  t.strictSame(await allowed('tenant', 'open:tenant'), Array(5).fill('ok'));
  for (const version of ['-1', '1.5', '"1"', '18446744073709551616'])
    t.match(await call('map_publish', `{"channel":"open:3","key":"k","data":1,"version":${version}}`), {
      error: { code: 107, message: /version/ },
    });
});

t.test('Map API: methods and batches work over gRPC, with 64-bit versions', async (t) => {
  const file = fileURLToPath(new URL('../../../proto/centrifugo-api.proto', import.meta.url));
  const service = loadSync(file, { keepCase: true, longs: Number })['centrifugal.centrifugo.api.CentrifugoApi'];
  const Api = grpc.makeGenericClientConstructor(service as grpc.ServiceDefinition, 'CentrifugoApi');
  const client = new Api(node.addresses.grpc, grpc.credentials.createInsecure());
  t.teardown(() => client.close());
  const metadata = new grpc.Metadata();
  metadata.set('authorization', 'apikey key of all');
  const send = (method: string, request: object) =>
    new Promise((resolve) =>
      client[method](request, metadata, (error: unknown, reply: unknown) => resolve(error ?? reply)),
    );
  const channel = 'open:grpc';
  const write = { channel, key: 'k', data: Buffer.from([255]), tags: { color: 'red' } };
  for (const version of ['18446744073709551614', '18446744073709551615'])
    t.match(await send('MapPublish', { ...write, version }), { result: { epoch: String, suppressed: undefined } });
  t.match(await send('MapPublish', { ...write, version: 1 }), { result: { suppress_reason: 'version' } });
  t.match(await send('MapReadState', { channel, limit: -1 }), {
    result: { entries: [{ key: 'k', data: write.data, tags: write.tags }] },
  });
  t.match(await send('MapPublish', { ...write, score: 1 }), { error: { code: 108 } });
  t.match(await send('MapReadStream', { channel }), { error: { code: 108 } });
  const commands = ['map_stats', 'map_remove', 'map_clear', 'map_read_stream'].map((method) => ({ [method]: write }));
  t.match(await send('Batch', { commands }), {
    replies: [
      { map_stats: { num_keys: 1 } },
      { map_remove: { offset: Number } },
      { map_clear: {} },
      { error: { code: 108 } },
    ],
  });
});
