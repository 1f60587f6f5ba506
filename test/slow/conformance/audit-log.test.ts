/** Checks on real nodes that the interfaces which bypass the API's dispatcher write audit lines. */
import { join } from 'node:path';
import { Metadata } from '@grpc/grpc-js';
import t from 'tap';
import { createHandle } from '../../../src/library/node-handle.js';
import { callApi } from '../../adapters/centrifuge/map-copy.js';
import { startStreamNodes } from '../../adapters/durable-streams/nodes.js';
import { APP, backend, listener } from '../../adapters/pusher/harness.js';
import { words } from '../../adapters/redis/raw.js';
import { lumeshClient } from '../../api/grpc/lumesh-client.js';
import { raw } from '../../api/live.js';
import { Client, quietLog } from '../../node/cluster.js';

const SCRIPT = `
  function on_message(msg)
    mix.map.set("board", "a", "private")
    mix.map.clear("board")
    mix.map.clear("two words")
    mix.api.call("history.purge", { channel = "orders" })
    mix.api.call("storage.forget", { node = "node-2" })
    mix.connection():send("done")
  end`;

const entry = join(t.testdir({ 'entry.lua': SCRIPT }), 'entry.lua');
const logged = [];
const [node] = await startStreamNodes(t, {
  storing: 1,
  log: quietLog(logged),
  settings: {
    access: {
      users: [
        { username: 'ops', password: 'ops-key' },
        { username: 'viewer', password: 'viewer-key', roles: ['read'] },
      ],
    },
    history: [
      { channels: ['orders'], durable: true },
      { channels: ['board'], map: {} },
    ],
    servers: [listener(APP), { port: 0, bind: '127.0.0.1', entry }],
  },
});
const { api, grpc, redis, clients } = node.addresses;
const as = (user: string) => ({ authorization: `Bearer ${user}:${user}-key` });
const orders = { channel: 'orders' };

/** Returns the audit lines since the last call. */
const take = () =>
  logged
    .splice(0)
    .filter(({ fields }) => fields?.audit)
    .map(({ fields: l }) => [`${l.caller}@${l.address} ${l.via} ${l.method} ${l.outcome}`, l.target]);

t.test('Audit log: covers gRPC', async (t) => {
  const client = lumeshClient(grpc);
  t.teardown(() => client.close());
  for (const user of ['ops', 'viewer'])
    await new Promise((resolve) => client.PurgeHistory(orders, Metadata.fromHttp2Headers(as(user)), resolve));
  t.strictSame(take(), [
    ['ops@127.0.0.1 grpc history.purge ok', orders],
    ['viewer@127.0.0.1 grpc history.purge refused', orders],
  ]);
});

t.test("Audit log: covers Centrifugo's server API", async (t) => {
  await callApi(api, 'history_remove', orders, 'viewer-key');
  const commands = [
    { publish: { ...orders, data: 1 } },
    { history_remove: orders },
    { map_clear: { channel: 'board' } },
    { unsubscribe: { ...orders, user: 'ann' } },
    { disconnect: { user: 'ann' } },
    { refresh: { user: 'bob' } },
    { refresh: { user: 'eve', expired: true } },
  ];
  await callApi(api, 'batch', { commands }, 'ops-key');
  t.strictSame(take(), [
    ['viewer@127.0.0.1 centrifugo history.purge refused', orders],
    ['ops@127.0.0.1 centrifugo history.purge ok', orders],
    ['ops@127.0.0.1 centrifugo map.clear ok', { channel: 'board' }],
    ['ops@127.0.0.1 centrifugo connections.unsubscribe ok', { ...orders, user: 'ann' }],
    ['ops@127.0.0.1 centrifugo connections.close ok', { user: 'ann' }],
    ['ops@127.0.0.1 centrifugo connections.close ok', { user: 'eve' }],
  ]);
});

t.test('Audit log: covers Pusher, Redis and Durable Streams', async (t) => {
  await backend({ addresses: { clients: [clients[1]] } }).terminateUserConnections('ann');
  const stream = `http://${clients[0]}/v1/stream/chat`;
  t.equal((await fetch(stream, { method: 'PUT', headers: as('ops') })).status, 201);
  for (const user of ['viewer', 'ops']) {
    const commands = words('AUTH', user, `${user}-key`) + words('CLIENT', 'KILL', 'USER', 'ann');
    await raw(Number(redis.split(':')[1]), commands, /NOPERM|:0/);
    await fetch(stream, { method: 'DELETE', headers: as(user) });
  }
  t.strictSame(take(), [
    ['1@127.0.0.1 pusher connections.close ok', { user: 'ann' }],
    ['viewer@127.0.0.1 redis CLIENT KILL refused', { filter: ['USER', 'ann'] }],
    ['viewer@127.0.0.1 durable-streams DELETE refused', { stream: 'chat' }],
    ['ops@127.0.0.1 redis CLIENT KILL ok', { filter: ['USER', 'ann'] }],
    ['ops@127.0.0.1 durable-streams DELETE ok', { stream: 'chat' }],
  ]);
});

t.test('Audit log: covers Lua and the library', async (t) => {
  const client = await Client.open(clients[2]);
  client.send('start');
  await client.text();
  const library = createHandle(node, 1024);
  await library.purgeHistory('orders');
  await library.map.clear('board');
  await library.consumers.create('orders', 'billing');
  await library.consumers.delete('orders', 'billing');
  await t.rejects(library.purgeHistory('board'), /is a map/);
  const entries = logged.filter(({ fields }) => fields?.audit).map(({ fields }) => fields.entry);
  t.strictSame(entries, [...Array(4).fill(entry), ...Array(4).fill(undefined)]);
  t.strictSame(take(), [
    ['@ lua map.clear ok', { channel: 'board' }],
    ['@ lua map.clear refused', { channel: 'two words' }],
    ['@ lua history.purge ok', orders],
    ['@ lua storage.forget refused', { node: 'node-2' }],
    ['@ library history.purge ok', orders],
    ['@ library map.clear ok', { channel: 'board' }],
    ['@ library consumers.delete ok', { ...orders, consumer: 'billing' }],
    ['@ library history.purge failed', { channel: 'board' }],
  ]);
});

t.test('Audit log: reports a library call with an invalid argument as refused', async (t) => {
  const library = createHandle(node, 1024);
  const refusal = { kind: 'invalid_argument', executed: false };
  await t.rejects(library.purgeHistory(''), refusal);
  await t.rejects(library.map.clear(''), refusal);
  await t.rejects(library.consumers.delete('', 'billing'), refusal);
  t.strictSame(take(), [
    ['@ library history.purge refused', {}],
    ['@ library map.clear refused', {}],
    ['@ library consumers.delete refused', { consumer: 'billing' }],
  ]);
});

t.test('Audit log: is the only record of a revocation, and stays out of the event list', async (t) => {
  const body = '{"sid":"private"}';
  for (const method of ['revoke', 'restore'])
    await fetch(`http://${api}/v2/tokens.${method}`, { method: 'POST', body, headers: as('ops') });
  t.notMatch(JSON.stringify(logged), /private/);
  t.equal(take().length, 2);
  const events = await (await fetch(`http://${api}/v2/events.list`, { headers: as('ops') })).text();
  t.match(events, /"ready"/);
  t.notMatch(events, /administrative call/);
});
