/** Tests what publishers and returning subscribers see while durable channels wait, on real nodes. */
import { once } from 'node:events';
import { status } from '@grpc/grpc-js';
import { Redis } from 'ioredis';
import t, { type Test } from 'tap';
import { createNodeFrom } from '../../../../../src/node/index.js';
import { createClock } from '../../../../../src/runtime/clock.js';
import { connect, next, scripted, shipped, urlOf } from '../../../../adapters/centrifuge/servers.js';
import { APP, backend, join, listener, pusherJs, statusOf } from '../../../../adapters/pusher/harness.js';
import { lumeshClient, publishStream } from '../../../../api/grpc/lumesh-client.js';
import { embeddedNode, failure } from '../../../../library/embedded.js';
import { Client, loadSettings, post, quietLog, startNode } from '../../../../node/cluster.js';
import { temporaryDirectory } from '../../../../support/directories.js';
import { until } from '../../../../support/until.js';

const CHANNEL = 'orders.1';
const history = [{ channels: ['orders.*'], size: 100, durable: true }];
const NOT_READY = /^not ready: /;

/** A node that has just started lets a publish wait, because it does not know yet that its channels are unavailable. */
async function waitingNode(t: Test, servers: NonNullable<Parameters<typeof embeddedNode>[1]>['servers']) {
  const node = await embeddedNode(t, { history, servers, storage: { directory: temporaryDirectory(t) } });
  const isRefused = async () => ((await failure(node.publish(CHANNEL, 'x'))) as { kind?: string }).kind === 'not_ready';
  await until(isRefused);
  return node;
}

const PUBLISHING_SCRIPT = `
function on_message(msg)
  local _, _, err = mix.mesh.publish("${CHANNEL}", "x")
  mix.websocket():send(mix.json_encode({ err, (mix.mesh.publish_nowait("${CHANNEL}", "x")) }))
end`;

t.test('Durable history: every kind of publisher gets a retryable error while channels wait', async (t) => {
  const servers = [listener({ ...APP, channelPrefix: '' }), scripted(t, PUBLISHING_SCRIPT, { protocol: 'websocket' })];
  const node = await waitingNode(t, servers);
  const { api, grpc, redis, clients } = node.addresses;

  const socket = await Client.open(api, '/ws/v1');
  for (const a of [true, false]) {
    const reply = await socket.request({ m: 'mesh.publish', p: { c: CHANNEL, d: 'x' }, i: 1, a });
    t.match(reply, { E: { c: 104, m: NOT_READY } }, `WebSocket API with "a":${a}`);
  }
  socket.close();

  const client = lumeshClient(grpc!);
  const request = { channel: CHANNEL, data: Buffer.from('x') };
  const unary = client as unknown as { publish(request: object, done: (error: unknown) => void): void };
  t.match(await new Promise((done) => unary.publish(request, done)), { code: status.UNAVAILABLE }, 'gRPC');
  const stream = publishStream(client);
  stream.end(request);
  t.match(await stream.toArray(), [{ error: { message: NOT_READY } }], 'gRPC stream');
  client.close();

  const lua = await Client.open(clients[1]);
  t.match(await lua.request('publish'), [NOT_READY, NOT_READY], 'Lua, with and without waiting');
  lua.close();

  const publisher = new Redis(`redis://${redis}`);
  t.match(await failure(publisher.publish(CHANNEL, 'x')), { name: 'ReplyError', message: /not ready: / }, 'Redis');
  publisher.disconnect();

  const pusher = backend(node);
  t.equal(await statusOf(pusher.trigger(CHANNEL, 'shipped', {})), 503, 'Pusher');
  t.equal(await statusOf(pusher.triggerBatch([{ channel: CHANNEL, name: 'shipped', data: '{}' }])), 503);

  t.match(await failure(node.publish(CHANNEL, 'x')), { kind: 'not_ready' }, 'library');
  t.equal(await failure(node.publish('news', 'x')), null, 'other channels keep working');
  // The node must stop writing before tap removes the directory.
  await node.close();
});

const KEYED_SCRIPT = `
function on_message(msg)
  local success, fail, err, _, code = mix.mesh.publish("${CHANNEL}", "x", "text", { key = "k" })
  mix.websocket():send(mix.json_encode({ success, fail, err, code }))
end`;

t.test('Durable history: an idempotency key does not change the error of a waiting channel', async (t) => {
  const servers = [scripted(t, KEYED_SCRIPT, { protocol: 'websocket' })];
  const node = await waitingNode(t, servers);
  const { api, grpc, clients } = node.addresses;
  for (const [path, body] of [
    ['/v1/publish', { channel: CHANNEL, data: 'x', idempotencyKey: 'k' }],
    ['/v1/mesh/publish', { c: CHANNEL, d: 'x', k: 'k' }],
    ['/v1/mesh/broadcast', { c: ['news', CHANNEL], d: 'x', k: 'k' }],
  ] as const) {
    const response = await fetch(`http://${api}${path}`, { method: 'POST', body: JSON.stringify(body) });
    t.match([response.status, await response.text()], [503, /not ready: /], path);
  }

  const client = lumeshClient(grpc!);
  const unary = client as unknown as { publish(request: object, done: (error: unknown) => void): void };
  const refused = await new Promise((done) => unary.publish({ channel: CHANNEL, key: 'k' }, done));
  t.match(refused, { code: status.UNAVAILABLE }, 'gRPC');
  client.close();

  const lua = await Client.open(clients[0]);
  t.match(await lua.request('publish'), [0, 0, NOT_READY, 'unavailable'], 'Lua');
  lua.close();

  t.match(await failure(node.publish(CHANNEL, 'x', { key: 'k' })), { kind: 'not_ready' }, 'library');
  await node.close();
});

t.test('Durable history: clients that never retry can subscribe while channels wait', async (t) => {
  const root = temporaryDirectory(t);
  const start = async (id: string, seeds: string[]) => {
    const node = await startNode(id, {
      history: [{ channels: ['*orders.*'], size: 100, durable: true }],
      storage: { directory: `${root}/${id}`, bootstrap: 2 },
      cluster: { seeds },
      servers: [listener(APP), { port: 0, bind: '127.0.0.1' }],
    });
    t.teardown(() => node.close());
    return node;
  };
  const first = await start('node-1', []);
  const redis = new Redis(`redis://${first.addresses.redis}`);
  t.equal(await redis.subscribe(CHANNEL), 1);
  const pusher = pusherJs(t, first);
  const [plain, cache] = await Promise.all([join(pusher, CHANNEL), join(pusher, `cache-${CHANNEL}`)]);
  t.match(await cache.events.next(), ['pusher:cache_miss', {}]);
  const socket = await Client.open(first.addresses.clients[1]);
  const subscribe = { op: 'subscribe', channel: CHANNEL };
  t.match(
    await socket.request({ ...subscribe, positions: true }),
    { error: /is unavailable: a new cluster needs 2 nodes/ },
    'unless it needs a position',
  );
  t.match(await socket.request(subscribe), { success: true });

  const second = await start('node-2', [first.addresses.peers]);
  const heard = once(redis, 'message');
  const trigger = () => statusOf(backend(second).trigger([CHANNEL, `cache-${CHANNEL}`], 'shipped', { id: 1 }));
  await until(async () => (await trigger()) === 200, 'the channels are served');
  for (const { events } of [plain, cache]) t.strictSame(await events.next(), ['shipped', { id: 1 }]);
  t.strictSame(await heard, [CHANNEL, '{"id":1}']);
  t.equal(await socket.text(), '{"id":1}');
  for (const client of [redis, pusher]) client.disconnect();
  socket.close();
  await Promise.all([first.close(), second.close()]);
});

t.test('Durable history: a new cluster warns that it waits for nodes only after 10 seconds', async (t) => {
  const lines: { level: string; message: string }[] = [];
  const warnings = () => lines.filter(({ message }) => message.includes('a new cluster needs 3 nodes'));
  let now = 0;
  const settings = loadSettings('node-1', { history, storage: { directory: temporaryDirectory(t) } });
  const node = await createNodeFrom(settings, { log: quietLog(lines), clock: { ...createClock(), now: () => now } });
  t.teardown(() => node.close());
  await node.ready;
  await until(() => node.mesh.storage.status()?.obstacle?.reason === 'bootstrap');
  t.strictSame(warnings(), []);
  now = 10_000;
  await until(() => warnings().length > 0);
  t.match(warnings(), [{ level: 'warn' }]);
});

t.test('Durable history: a client that returns while its channel waits keeps its position', async (t) => {
  const root = temporaryDirectory(t);
  const start = async (id: string, seeds: string[]) => {
    const storage = { directory: `${root}/${id}`, bootstrap: 1 };
    const node = await startNode(id, { history, storage, cluster: { seeds }, servers: [shipped()] });
    t.teardown(() => node.close());
    return node;
  };
  const first = await start('node-1', []);
  const publish = async (d: number, node = first) =>
    JSON.parse(await post(node, '/v1/mesh/publish', { c: CHANNEL, d: `${d}` })).E;
  await until(async () => (await publish(1)) === null, 'the channel is served');

  // This subscriber stays, so the node knows the channel's position throughout.
  const staying = connect(t, urlOf(first)).newSubscription(CHANNEL);
  staying.subscribe();
  const { streamPosition } = await next<{ streamPosition: { epoch: string; offset: number } }>(staying, 'subscribed');
  t.equal(await publish(2), null);

  // Channels wait while a node with the data of another cluster is a member.
  const alone = await start('node-2', []);
  await until(async () => (await publish(1, alone)) === null, 'the other cluster has formed');
  await alone.close();
  const foreign = await start('node-2', [first.addresses.peers]);
  await until(async () => NOT_READY.test((await publish(3))?.m), 'the channel waits');

  const options = { since: streamPosition, minResubscribeDelay: 10, maxResubscribeDelay: 50 };
  const returning = connect(t, urlOf(first)).newSubscription(CHANNEL, options);
  const subscribed = next(returning, 'subscribed');
  const missed = next(returning, 'publication');
  const refused = next(returning, 'error');
  returning.on('error', () => {});
  returning.subscribe();
  t.match(await Promise.race([refused, subscribed]), { error: { temporary: true } });

  await foreign.close();
  t.match(await subscribed, { recovered: true });
  t.match(await missed, { data: 2 });
  await first.close();
});
