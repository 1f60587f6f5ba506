/** Tests unread counts and backward paging through every interface. */
import { once } from 'node:events';
import { promisify } from 'node:util';
import t from 'tap';
import { createHandle } from '../../../../src/library/node-handle.js';
import { connect, next, scripted, shipped, subscribe, urlOf } from '../../../adapters/centrifuge/servers.js';
import { lumeshClient } from '../../../api/grpc/lumesh-client.js';
import { failure } from '../../../library/embedded.js';
import { Client, luaFolder, post, startNode } from '../../../node/cluster.js';
import { TOKEN_SECRET, tokenOf } from '../../../node/tokens.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';

const WITH_DATA = `function on_subscribe(request)
  return { data = request.channel == "room:object" and '{"topic":"news"}' or "[1]" }
end`;
const node = await startNode('node-1', {
  history: [
    { channels: ['room:*'], size: 10, durable: true, whenFull: 'drop' },
    { channels: ['long'], size: 12_000 },
  ],
  clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['*'] },
  servers: [
    { port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua` },
    shipped(),
    scripted(t, WITH_DATA),
  ],
  storage: { directory: temporaryDirectory(t), bootstrap: 1 },
});
const library = createHandle(node, 1_000_000);
const grpc = lumeshClient(node.addresses.grpc);
t.teardown(() => {
  grpc.close();
  return node.close();
});
await until(async () => (await failure(library.publish('room:ready', 'x'))) === null);
const token = await tokenOf('ann');

async function publish(channel: string, count: number): Promise<string[]> {
  const results = await Promise.all(Array.from({ length: count }, () => library.publish(channel, '1')));
  return results.map(({ position }) => position!);
}

async function open(t, address = node.addresses.clients[0], path = `/?token=${token}`): Promise<Client> {
  const client = await Client.open(address, path);
  t.teardown(() => client.close());
  return client;
}

t.test('replay: false counts the backlog, which can be acknowledged from the history or replayed later', async (t) => {
  const channel = 'room:1';
  const at = await publish(channel, 5);
  const client = await open(t);
  const request = { op: 'subscribe', channel, consumer: 'read', replay: false };
  const response = { op: 'subscribe', channel, success: true, position: at[4], created: true };
  t.strictSame(await client.request(request), { ...response, unread: 5, acknowledged: at[0].replace(/1$/, '0') });
  t.match(await client.request({ op: 'ack', channel, position: at[1] }), { success: true });
  const [live] = await publish(channel, 1);
  t.match(JSON.parse(await client.text()), { op: 'message', position: live });

  t.match(await client.request({ ...request, since: at[4] }), { op: 'message', position: live });
  t.match(JSON.parse(await client.text()), { recovered: true, unread: 4, acknowledged: at[1] });
  t.match(await client.request({ ...request, since: 'other-1:3' }), { op: 'gap' });
  t.match(JSON.parse(await client.text()), { recovered: false, position: live, unread: 4 });
  t.match(await client.request({ op: 'subscribe', channel, replay: false }), { error: /applies only to a named/ });
  t.match(await client.request({ ...request, replay: 'no' }), { error: /"replay" must be a boolean/ });
  t.match(await client.request({ ...request, replay: true }), { op: 'message', position: at[2] });
});

t.test('replay: false counts only retained messages, and reports the others as a gap', async (t) => {
  const options = { consumer: 'read', replay: false };
  (await library.subscribe('room:2', () => {}, options)).close();
  const at = await publish('room:2', 15);
  const subscription = await library.subscribe('room:2', () => t.fail('a message was replayed'), options);
  t.match(subscription, { recovered: false, reason: 'too_old', unread: 10, acknowledged: at[4] });
});

t.test('replay: false works on the WebSocket APIs and gRPC', async (t) => {
  const channel = 'room:3';
  const [, position] = await publish(channel, 2);
  const expected = { position, unread: 2, acknowledged: /:0$/ };
  const options = { consumer: 'backend', shared: true, replay: false };
  const params = { channels: [channel], ...options };
  const version2 = await open(t, node.addresses.api, '/ws/v2');
  t.match(await version2.request({ jsonrpc: '2.0', id: 1, method: 'subscribe', params }), {
    result: { channels: [{ ...expected, created: true }] },
  });
  const version1 = await open(t, node.addresses.api, '/ws/v1');
  t.match(await version1.request({ m: 'mesh.subscribe', p: { c: [channel], ...options }, i: 1 }), {
    r: { history: { [channel]: expected } },
  });
  const stream = grpc.subscribe({ ...params, consumer: 'other' }).on('error', () => {});
  t.match(await once(stream, 'data'), [{ began: { ...expected, created: true } }]);
  stream.cancel();
});

const COUNTING = { data: { 'lumesh.consumer': 'read', 'lumesh.replay': false } };

t.test('lumesh.replay: centrifuge-js gets the count, and recovers only what it missed after a reconnect', async (t) => {
  await publish('room:4', 4);
  const client = connect(t, urlOf(node, 1), { token });
  const room = client.newSubscription('room:4', COUNTING);
  const offsets: unknown[] = [];
  room.on('publication', ({ offset }) => offsets.push(offset)).subscribe();
  t.match(await next(room, 'subscribed'), {
    wasRecovering: false,
    data: { 'lumesh.unread': 4, 'lumesh.acknowledged': 0, 'lumesh.created': true },
  });
  await client.rpc('lumesh.ack', { channel: 'room:4', offset: 1 });
  client.disconnect();
  await publish('room:4', 2);
  client.connect();
  t.match(await next(room, 'subscribed'), { recovered: true, data: { 'lumesh.unread': 5, 'lumesh.acknowledged': 1 } });
  t.strictSame(offsets, [5, 6]);
});

t.test('lumesh.replay: a client that left an empty room recovers a small backlog, but not a large one', async (t) => {
  for (const [bytes, recovered, received] of [
    [10, true, 5],
    [10_000, false, 0],
  ]) {
    const client = connect(t, urlOf(node, 1), { token });
    const room = client.newSubscription(`room:empty-${bytes}`, COUNTING);
    const offsets: unknown[] = [];
    room.on('publication', ({ offset }) => offsets.push(offset)).subscribe();
    await next(room, 'subscribed');
    client.disconnect();
    for (let i = 0; i < 5; i++) await library.publish(room.channel, JSON.stringify('x'.repeat(bytes)));
    client.connect();
    t.match(await next(room, 'subscribed'), { recovered, data: { 'lumesh.unread': 5 } });
    await publish(room.channel, 1);
    await until(() => offsets.includes(6));
    t.equal(offsets.length - 1, received);
  }
});

t.test("lumesh.replay: the count joins the script's data, which must be an object", async (t) => {
  const client = connect(t, urlOf(node, 2), { token });
  const [object, list] = ['room:object', 'room:list'].map((name) => client.newSubscription(name, COUNTING));
  object.subscribe();
  t.match(await next(object, 'subscribed'), { data: { topic: 'news', 'lumesh.unread': 0 } });
  list.subscribe();
  t.match(await next(list, 'unsubscribed'), { code: 108, reason: /not a JSON object/ });
});

t.test('history with before returns the preceding messages on every interface', async (t) => {
  const channel = 'room:5';
  const at = await publish(channel, 14);
  const client = await open(t);
  const readers = {
    library: (query) => library.history(channel, query),
    client: (query) => client.request({ op: 'history', channel, ...query }),
    HTTP: async (query) => JSON.parse(await post(node, '/v2/history', { channel, ...query })),
    'HTTP version 1': async (query) =>
      (
        await (
          await fetch(`http://${node.addresses.api}/v1/channels/${channel}/history?${new URLSearchParams(query)}`)
        ).json()
      ).r,
    gRPC: (query) => promisify(grpc.history.bind(grpc))({ channel, ...query }),
  };
  for (const [name, read] of Object.entries(readers)) {
    const page = async (query) => (await read({ limit: 3, ...query })).messages.map(({ position }) => position);
    t.strictSame(await page({ before: at[10] }), at.slice(7, 10), name);
    t.strictSame(await page({ before: at[10], reverse: true }), at.slice(7, 10).reverse());
    t.strictSame(await page({ before: '15', limit: 1 }), [at[13]], 'an offset finds its position');
    t.strictSame(await page({ before: at[6] }), at.slice(4, 6), 'the oldest page is short');
    for (const before of [at[4], at[0]]) t.match(await read({ before }), { recovered: true, messages: [] });
    t.match(await read({ before: 'other-1:9' }), { recovered: false, reason: 'unknown_epoch' });
    t.match(await read({ before: `${at[13]}0` }), { recovered: false, reason: 'future' });
  }
  t.match(await readers.HTTP({ before: at[9], since: at[5] }), { error: { message: /cannot be combined/ } });
  t.match(await readers.client({ before: '-5' }), { error: /before must be a string with the position/ });
});

t.test('Centrifugo history reaches the oldest message of a channel that retains more than one read', async (t) => {
  for (let i = 0; i < 10; i++) await publish('long', 1201);
  const [room] = await subscribe(connect(t, urlOf(node, 1), { token }), 'long');
  const page = async (query) => (await room.history({ limit: 3, ...query })).publications.map(({ offset }) => offset);
  t.strictSame(await page({}), [11, 12, 13]);
  for (const epoch of [(await room.history({})).epoch, '']) {
    t.strictSame(await page({ since: { epoch, offset: 5 } }), [11, 12, 13]);
    t.strictSame(await page({ since: { epoch, offset: 20 } }), [21, 22, 23]);
    t.strictSame(await page({ since: { epoch, offset: 13 }, reverse: true }), [12, 11]);
    t.strictSame(await page({ since: { epoch, offset: 11 }, reverse: true }), []);
    t.strictSame(await page({ since: { epoch, offset: 12_011 }, reverse: true }), [12_010, 12_009, 12_008]);
  }
});

t.test('badge: both client protocols follow edits, deletions, acknowledgements and a purge', async (t) => {
  const channel = 'room:badge';
  const member = { channel, consumer: 'read', user: 'ann', start: 'new' } as const;
  await publish(channel, 2);
  t.match(await promisify(grpc.createConsumer).call(grpc, member), { created: true });
  const at = await publish(channel, 4);
  t.equal(await library.consumers.create(channel, 'read', member), false);
  await library.consumers.ack(channel, 'read', at[0], { user: 'ann' });

  const plain = await open(t);
  const request = { op: 'subscribe', channel, badge: true };
  t.match(await plain.request(request), { error: /"badge" applies only to a named consumer/ });
  t.match(await plain.request({ ...request, consumer: 'read', shared: true, replay: false }), { badge: 3 });
  const client = connect(t, urlOf(node, 1), { token });
  const room = client.newSubscription(channel, {
    data: { ...COUNTING.data, 'lumesh.shared': true, 'lumesh.badge': true },
  });
  room.subscribe();
  t.match(await next(room, 'subscribed'), { data: { 'lumesh.badge': 3, 'lumesh.unread': 3 } });
  const expectBadge = async (count: number, change: Promise<unknown>): Promise<void> => {
    const [{ data }] = await Promise.all([next(client, 'message'), change]);
    t.strictSame(data, { 'lumesh.badge': { channel, count } });
    let text = await plain.text();
    while (JSON.parse(text).op === 'message') text = await plain.text();
    t.equal(text, JSON.stringify({ op: 'badge', channel, count }));
  };

  const call = async (method: string, params: object) => {
    const body = JSON.stringify({ channel, ...params });
    const headers = { 'content-type': 'application/json' };
    return (await fetch(`http://${node.addresses.api}/v2/${method}`, { method: 'POST', headers, body })).json();
  };
  t.match(await call('publish', { data: '2', edit: true }), { error: { message: /edit requires erases/ } });
  const second = await call('publish', { data: '2', erases: [at[3]], edit: true });
  const third = await library.publish(channel, '3', { erases: [second.position], edit: true });
  await promisify(grpc.publish).call(grpc, { channel, data: Buffer.from('4'), erases: [third.position], edit: true });
  await expectBadge(2, library.publish(channel, '0', { erases: [at[2]] }));
  await expectBadge(1, client.rpc('lumesh.ack', { channel, offset: 4 }));
  await expectBadge(0, call('history.purge', {}));
});
