/** Tests that the small values that a node keeps do not keep the larger blocks that they were cut from. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { Redis } from 'ioredis';
import t from 'tap';
import { FramedWriter } from '../../../src/api/grpc/framed-writer.js';
import { createHandle } from '../../../src/library/node-handle.js';
import { readEventRequest } from '../../../src/listeners/sse/request.js';
import { connectBinary, next, shipped, urlOf } from '../../adapters/centrifuge/servers.js';
import { Client, luaFolder, post, startNode } from '../../node/cluster.js';
import { liveBytes } from '../../support/collected.js';
import { temporaryDirectory } from '../../support/directories.js';

/** The blocks are so large that the other memory of a step is negligible. */
const BLOCK_BYTES = 1024 * 1024;
const STEPS = 24;

const { poolSize } = globalThis.Buffer;
Buffer.poolSize = BLOCK_BYTES;
t.teardown(() => Object.assign(Buffer, { poolSize }));

const listener = { port: 0, bind: '127.0.0.1', maxBackpressureBytes: 30 * BLOCK_BYTES };
const node = await startNode('node-1', {
  storage: { directory: temporaryDirectory(t), bootstrap: 1 },
  history: [
    { channels: ['inbox.*'], durable: true, size: 100, ttlSeconds: 300 },
    { channels: ['room.*'] },
    { channels: ['board.*'], map: {} },
  ],
  servers: [
    { ...listener, entry: `${luaFolder}entry.websocket.lua` },
    { ...listener, protocol: 'socket', entry: `${luaFolder}entry.socket.lua` },
    shipped(),
  ],
});
t.teardown(() => node.close());
const api = async (method, params) => JSON.parse(await post(node, `/v2/${method}`, params));

/** Runs each step with a new block of the pool, as if the node had other traffic in between. */
async function checkSteps(t, step) {
  await step(-1);
  const before = await liveBytes();
  for (let i = 0; i < STEPS; i++) {
    for (let j = 0; j < 4; j++) Buffer.allocUnsafe(BLOCK_BYTES / 4);
    await step(i);
  }
  const blocks = ((await liveBytes()) - before) / BLOCK_BYTES;
  t.ok(blocks < STEPS / 2, `${STEPS} steps retain ${blocks.toFixed(1)} blocks`);
}

for (const prefix of ['inbox', 'room'])
  t.test(`Retained memory: the history of ${prefix}.* keeps no pool blocks`, (t) =>
    checkSteps(t, async (i) => {
      const channel = `${prefix}.${i}`;
      await api('publish', { channel, data: 'x', idempotencyKey: `key-${i}` });
      t.equal((await api('history', { channel })).messages.length, 1);
    }),
  );

t.test('Retained memory: the encoded states of maps keep no pool blocks', async (t) => {
  const client = await Client.open(node.addresses.clients[0]);
  t.teardown(() => client.close());
  const binary = connectBinary(t, urlOf(node, 2));
  await checkSteps(t, async (i) => {
    const channel = `board.${i}`;
    await api('map.set', { channel, key: 'k', data: 1 });
    await client.request({ op: 'subscribe', channel, map: true });
    await client.next();
    const subscription = binary.newMapSubscription(channel);
    subscription.subscribe();
    await next(subscription, 'subscribed');
  });
});

t.test('Retained memory: Redis subscriptions and transactions keep no pool blocks', async (t) => {
  const [subscriber, publisher] = [0, 1].map(() => new Redis(`redis://${node.addresses.redis}`));
  t.teardown(() => [subscriber, publisher].map((client) => client.disconnect()));
  await publisher.multi({ pipeline: false });
  await checkSteps(t, async (i) => {
    await subscriber.subscribe(`news.${i}`);
    await publisher.publish('other', 'x');
  });
});

t.test('Retained memory: the messages that an application keeps from the library keep no pool blocks', async (t) => {
  const received = [];
  await createHandle(node, 1000).subscribe('kept', (message) => received.push(message));
  await checkSteps(t, () => api('publish', { channel: 'kept', data: 'x' }));
  t.equal(received.length, STEPS + 1);
});

const STALLED_CLIENTS = {
  sse: [node.addresses.clients[0], 'GET /sse?channel=sse HTTP/1.1\r\nHost: localhost\r\n\r\n'],
  tcp: [node.addresses.clients[1], 'subscribe tcp\n'],
  redis: [node.addresses.redis, 'SUBSCRIBE redis\r\n'],
};
for (const [channel, [address, request]] of Object.entries(STALLED_CLIENTS))
  t.test(`Retained memory: the send buffer of a stalled ${channel} client keeps no pool blocks`, async (t) => {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
    t.teardown(() => socket.destroy());
    socket.write(request);
    await once(socket, 'data');
    socket.pause();
    for (let i = 0; i < 14; i++) await api('publish', { channel, data: 'x'.repeat(BLOCK_BYTES / 2) });
    await checkSteps(t, async () => t.equal((await api('publish', { channel, data: 'x' })).delivered, 1));
  });

t.test('Retained memory: the queue of a stalled gRPC stream keeps no pool blocks', async (t) => {
  const writer = new FramedWriter({ write() {} }, () => {});
  for (let i = 0; i < 40; i++) await new Promise(setImmediate).then(() => writer.add(Buffer.alloc(1)));
  await checkSteps(t, () => writer.add(Buffer.from('x')));
  t.equal(writer.queuedBytes, 6 * (40 + STEPS));
});

t.test('Retained memory: a channel name from a URL does not keep the URL', async (t) => {
  const requests = [];
  const token = 'x'.repeat(BLOCK_BYTES);
  await checkSteps(t, (i) => requests.push(readEventRequest(`channel=a-long-channel-name-${i}&token=${token}`, '', 1)));
  t.strictSame(requests[1].channels, ['a-long-channel-name-0']);
});
