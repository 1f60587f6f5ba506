/**
 * Two Socket.IO servers whose adapter points at two different nodes of a mesh, unchanged but for the URL: the classic adapter with
 * ioredis, the sharded one with node-redis. The nodes are processes of their own, and one is killed.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createAdapter, createShardedAdapter } from '@socket.io/redis-adapter';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { Server, type ServerOptions } from 'socket.io';
import { io, type Socket } from 'socket.io-client';
import t, { type Test } from 'tap';
import { Cluster } from '../../processes/cluster.js';
import { until } from '../../until.js';

type Adapter = ServerOptions['adapter'];

const cluster = await Cluster.start(2);
const addresses = cluster.nodes.map((node) => node.addresses.redis);
t.teardown(() => cluster.stop());
const asker = new Redis(`redis://${addresses[0]}`);
t.teardown(() => asker.disconnect());

/** Its publishes wait for a node that is away, as long as it takes: nobody would catch their errors. */
function classic(t: Test, address: string): Adapter {
  const clients = [0, 1].map(() => new Redis(`redis://${address}`, { maxRetriesPerRequest: null }));
  for (const client of clients) client.on('error', (error) => t.comment(error.message));
  // The adapter unsubscribes when its server closes, and waits for no answer: what is cut off would be an error that nobody catches.
  t.teardown(() => Promise.all(clients.map((client) => client.quit())));
  return createAdapter(clients[0], clients[1]);
}

async function sharded(t: Test, address: string): Promise<Adapter> {
  const publisher = createClient({ url: `redis://${address}` });
  const subscriber = publisher.duplicate();
  for (const client of [publisher, subscriber]) {
    client.on('error', (error) => t.comment(error.message));
    await client.connect();
  }
  t.teardown(() => Promise.allSettled([publisher.close(), subscriber.close()]));
  return createShardedAdapter(publisher, subscriber);
}

async function startServer(t: Test, adapter: Adapter): Promise<{ server: Server; client: Socket }> {
  const http = createServer();
  const server = new Server(http, { adapter });
  server.on('connection', (socket) => void socket.join('room'));
  server.on('hello', (name: string, answer: (text: string) => void) => answer(`hello ${name}`));
  http.listen(0, '127.0.0.1');
  await once(http, 'listening');
  const client = io(`http://127.0.0.1:${(http.address() as AddressInfo).port}`, { transports: ['websocket'] });
  t.teardown(async () => {
    client.close();
    await server.close();
  });
  await new Promise<void>((resolve) => client.once('connect', resolve));
  return { server, client };
}

/** The adapters subscribe without waiting for the answer. */
async function subscribed(command: 'NUMSUB' | 'SHARDNUMSUB', channel: string): Promise<void> {
  while (Number(((await asker.call('PUBSUB', command, channel)) as string[])[1]) < 2);
}

/** The adapter keeps its record of a question for as long as answers may come. Nobody has to wait for that timer at the end. */
function asking<T>(ask: () => T): T {
  const { setTimeout } = globalThis;
  globalThis.setTimeout = ((fn: () => void, ms: number) => setTimeout(fn, ms).unref()) as typeof setTimeout;
  try {
    return ask();
  } finally {
    globalThis.setTimeout = setTimeout;
  }
}

async function useAll(t: Test, a: { server: Server; client: Socket }, b: typeof a): Promise<void> {
  const got: string[] = [];
  a.client.on('message', (text) => got.push(`a ${text}`));
  b.client.on('message', (text) => got.push(`b ${text}`));
  a.server.to('room').emit('message', 'x');
  await until(() => got.length === 2);
  t.same(got.sort(), ['a x', 'b x']);
  t.equal((await b.server.in('room').fetchSockets()).length, 2);
  t.same(await a.server.serverSideEmitWithAck('hello', 'you'), ['hello you']);
  a.client.on('question', (answer) => answer('a'));
  b.client.on('question', (answer) => answer('b'));
  const answers = await asking(() => a.server.timeout(20_000).to('room').emitWithAck('question'));
  t.same(answers.sort(), ['a', 'b']);
}

t.test('the sharded Redis adapter', async (t) => {
  const [a, b] = await Promise.all(addresses.map(async (address) => startServer(t, await sharded(t, address))));
  // A room is a channel of its own, which a server subscribes to after the join.
  await subscribed('SHARDNUMSUB', 'socket.io#/#');
  await subscribed('SHARDNUMSUB', 'socket.io#/#room#');
  await useAll(t, a, b);
  b.server.in('room').disconnectSockets();
  await until(() => !a.client.connected && !b.client.connected);
});

t.test('the classic Redis adapter; a node is killed under load and comes back, the servers stay', async (t) => {
  const [a, b] = await Promise.all(addresses.map((address) => startServer(t, classic(t, address))));
  await subscribed('NUMSUB', 'socket.io-request#/#');
  await useAll(t, a, b);
  const heard = { a: [] as string[], b: [] as string[] };
  a.client.on('tick', (text) => heard.a.push(text));
  b.client.on('tick', (text) => heard.b.push(text));
  let sent = 0;
  const load = setInterval(() => {
    sent++;
    a.server.to('room').emit('tick', `a${sent}`);
    b.server.to('room').emit('tick', `b${sent}`);
  }, 5);
  t.teardown(() => clearInterval(load));
  /** Something that either server sends from now on reaches the clients of both. */
  const flows = async (): Promise<void> => {
    const from = sent;
    const isHeard = (texts: readonly string[], server: string): boolean =>
      texts.some((text) => text.startsWith(server) && Number(text.slice(1)) > from);
    await until(() => ['a', 'b'].every((server) => isHeard(heard.a, server) && isHeard(heard.b, server)));
  };
  await flows();
  const [, second] = cluster.nodes;
  await second.end('SIGKILL');
  const without = sent + 50;
  await until(() => heard.a.includes(`a${without}`));
  await second.start();
  await flows();
  await subscribed('NUMSUB', 'socket.io-request#/#');
  t.same(await a.server.serverSideEmitWithAck('hello', 'again'), ['hello again']);
  const own = heard.a.filter((text) => text.startsWith('a')).map((text) => Number(text.slice(1)));
  t.same(
    own,
    Array.from(own, (_, i) => own[0] + i),
    'the clients of the other node missed nothing that it sent',
  );
});
