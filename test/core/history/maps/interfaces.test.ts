/** Tests maps through the API, Lua and the default WebSocket protocol of real nodes, and how other protocols refuse them. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import { Redis } from 'ioredis';
import t from 'tap';
import { scripted } from '../../../adapters/centrifuge/servers.js';
import { APP, backend, join, listener, pusherJs, statusOf } from '../../../adapters/pusher/harness.js';
import { lumeshClient, subscribe } from '../../../api/grpc/lumesh-client.js';
import { failure } from '../../../library/embedded.js';
import { Client, luaFolder, post, startMesh } from '../../../node/cluster.js';
import { MAIN, NODE } from '../../../support/program.js';
import { until } from '../../../support/until.js';

const SCRIPT = `
local updates = {
  increment = function(count) return (tonumber(count) or 0) + 1 end,
  cancel = function(status) if status == "open" then return "cancelled" end end,
  remove = function() return false end,
  interfere = function() mix.map.set("board.update", "busy", "other") return "mine" end,
}
function on_message(msg)
  local call = mix.json_decode(msg.data)
  if call.name == "update" then call.args[3] = updates[call.args[3]] end
  local result, err, code = mix.map[call.name](table.unpack(call.args))
  mix.websocket():send(mix.json_encode({ result = result, err = err, code = code }))
end`;

const bundled = { port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua` };
const nodes = await startMesh(2, {
  history: [
    { channels: ['board.*'], map: { clients: ['set', 'remove'] } },
    { channels: ['cursor.*'], map: { clients: ['set'], clientKey: 'client', keyTtlSeconds: 600, removeOnLeave: true } },
    { channels: ['small.*'], size: 100, map: { maxKeys: 2, maxBytes: 2048, clients: ['set'] } },
    { channels: ['room.*'] },
  ],
  servers: [
    listener(APP),
    bundled,
    scripted(t, SCRIPT, { protocol: 'websocket' }),
    { ...bundled, options: [{ name: 'publishes_per_second', value: '1' }] },
    { ...bundled, slowConsumerPolicy: 'drop' },
    { ...bundled, protocol: 'socket', entry: `${luaFolder}entry.socket.lua` },
  ],
});
t.teardown(() => Promise.all(nodes.map((node) => node.close())));
const [first, second] = nodes;
const api = async (method: string, params: object | string) => JSON.parse(await post(first, `/v2/${method}`, params));
const set = (channel: string, key: string, data: unknown, options = {}) =>
  api('map.set', { channel, key, data, ...options });

async function open(t, server = 1, path = '/') {
  const client = await Client.open(server < 0 ? first.addresses.api : second.addresses.clients[server], path);
  t.teardown(() => client.close());
  return Object.assign(client, { json: async () => JSON.parse(await client.text()) });
}

/** Subscribes to a map, and returns the frames up to the response. */
async function follow(client, channel: string, since?: string) {
  const frames = [await client.request({ op: 'subscribe', channel, map: true, since })];
  while (frames.at(-1).op !== 'subscribe' && !frames.at(-1).error) frames.push(await client.json());
  return frames;
}

t.test('Map API: sets, reads, removes and clears keys', async (t) => {
  const channel = 'board.api';
  t.match(await api('map.get', { channel }), { keys: 0, entries: { length: 0 } });
  const written = await api('map.set', `{"channel":"${channel}","key":"é","data":{"n":12345678901234567890}}`);
  t.strictSame(written, { applied: true, duplicate: false, position: written.position });
  await set(channel, 'b', undefined, { base64: 'AP8=', version: '18446744073709551615', versionEpoch: 'e' });
  const entries = [
    { key: 'é', data: '{"n":12345678901234567890}', asString: false },
    { key: 'b', base64: 'AP8=', version: '18446744073709551615', versionEpoch: 'e' },
  ];
  const read = await fetch(`http://${second.addresses.api}/v2/map.get?channel=${channel}&limit=5`);
  t.strictSame((await read.json()).entries, entries);
  t.strictSame((await api('map.get', { channel, key: 'é' })).entries, [entries[0]]);
  t.strictSame((await api('map.get', { channel, limit: 1 })).entries, [entries[1]]);
  t.match(await api('map.get', { channel, limit: 0 }), { keys: 2, entries: { length: 0 } });

  t.match(await set(channel, 'b', 1, { only: 'new' }), { applied: false, reason: 'key_exists' });
  t.match(await set(channel, 'c', 1, { only: 'exists' }), { applied: false, reason: 'key_not_found' });
  t.match(await set(channel, 'b', 1, { version: 5 }), { applied: false, reason: 'version' });
  const removal = { channel, key: 'b', idempotencyKey: 'once' };
  const { position } = await api('map.remove', removal);
  t.strictSame(await api('map.remove', removal), { applied: true, duplicate: true, position });

  const socket = await open(t, -1, '/ws/v2');
  const call = (method: string) => socket.request({ jsonrpc: '2.0', method, params: { channel }, id: 1 });
  t.match(await call('map.clear'), { result: { applied: true } });
  t.match(await call('map.get'), { result: { keys: 0 } });
});

t.test('Map API: refuses invalid input and writes above a limit, and does not suggest a retry', async (t) => {
  const channel = 'small.api';
  const refusal = (code: string, message: RegExp) => ({ error: { code, message, retry: false } });
  t.match(await set(channel, 'k'.repeat(256), 1), refusal('invalid_argument', /key must have 1 to 255 bytes/));
  t.match(await set(channel, 'k', 1, { version: 2 ** 53 }), refusal('invalid_argument', /^version: expected/));
  t.match(await set(channel, 'k', 1, { versionEpoch: 'e' }), refusal('invalid_argument', /requires a version/));
  t.match(await set('room.1', 'k', 1), refusal('invalid_argument', /room.1 is not a map/));
  t.match(await api('map.get', { channel: 'plain' }), refusal('invalid_argument', /plain is not a map/));
  t.ok((await set(channel, 'k'.repeat(255), 1)).applied);
  for (const size of [1900, 100_000])
    t.match(await set(channel, 'b', 'x'.repeat(size)), refusal('map_full', /2048 bytes.*map\.maxBytes/));
  t.ok((await set(channel, 'b', 1)).applied);
  t.match(await set(channel, 'c', 1), refusal('map_full', /2 keys.*map\.maxKeys/));
  t.match(await (await fetch(`http://${first.addresses.api}/metrics`)).text(), /^lumesh_map_bytes [1-9]/m);
  const { rule } = await api('channels.get', { channel });
  t.hasStrict(rule, { size: 100, ttlSeconds: null, map: { maxKeys: 2, clients: ['set'], clientKey: 'any' } });
});

t.test('channels.get: does not count pattern subscribers on a map', async (t) => {
  const client = await open(t, -1, '/ws/v2');
  const params = { patterns: ['*.counted'] };
  await client.request({ jsonrpc: '2.0', id: 1, method: 'subscribePatterns', params });
  const subscribersOf = async (channel: string) => (await api('channels.get', { channel })).subscribers['node-1'];
  t.equal(await subscribersOf('room.counted'), 1);
  t.notOk(await subscribersOf('board.counted'));
});

t.test('Lua: mix.map writes and reads a map', async (t) => {
  const client = await open(t, 2);
  const lua = (name: string, ...args: unknown[]) => client.request({ name, args });
  const channel = 'small.lua';
  t.match(await lua('set', channel, 'ü', 'é', 'text', { version: 2 }), { result: { applied: true } });
  t.match(await lua('set', channel, 'ü', 'x', 'text', { version: 1 }), {
    result: { applied: false, reason: 'version' },
  });
  await lua('set', channel, 'b', 'x', 'binary');
  t.match(await lua('set', channel, 'c', 'x'), { err: /maxKeys/, code: 'limit_exceeded' });
  t.match(await lua('set', channel, 'b', 'x', 'text', { as_client: true }), { err: /subscribe/, code: 'forbidden' });
  t.strictSame(await lua('set', channel, 'b', 'x', 'text', { only: 'old' }), {
    err: 'the option only must be "new" or "exists"',
  });
  t.strictSame((await lua('get', channel)).result.entries, [
    { key: 'ü', data: 'é', type: 'text' },
    { key: 'b', data: 'x', type: 'binary' },
  ]);
  t.match(await lua('remove', channel, 'ü'), { result: { applied: true } });
  t.match(await lua('clear', channel), { result: { applied: true } });
  t.equal((await api('map.get', { channel })).keys, 0);
  t.match(await lua('get', 'room.1'), { err: /not a map/ });
});

t.test('Lua: simultaneous calls of mix.map.update on two nodes lose no update', async (t) => {
  const channel = 'board.update';
  const clients = await Promise.all(
    Array.from({ length: 10 }, (_, i) => Client.open(nodes[i % 2].addresses.clients[2], '/')),
  );
  t.teardown(() => Promise.all(clients.map((client) => client.close())));
  const update = (key: string, fn: string, client = clients[0]) =>
    client.request({ name: 'update', args: [channel, key, fn] });
  const reasons = async (key: string, fn: string) =>
    (await Promise.all(clients.map((client) => update(key, fn, client))))
      .map(({ result }) => result.reason ?? 'applied')
      .sort();
  t.strictSame(await reasons('count', 'increment'), Array(10).fill('applied'));
  await set(channel, 'order', 'open');
  t.strictSame(await reasons('order', 'cancel'), ['applied', ...Array(9).fill('declined')]);
  t.strictSame(await reasons('order', 'remove'), ['applied', ...Array(9).fill('key_not_found')]);
  t.strictSame((await api('map.get', { channel })).entries, [{ key: 'count', data: '10', asString: false }]);
  t.match(await update('busy', 'interfere'), { err: /each of 100 attempts/, code: 'conflict' });
});

t.test('Map API: ifUnchangedSince depends only on the key that is written', async (t) => {
  const channel = 'board.compare';
  await set(channel, 'k', 1);
  const read = { ifUnchangedSince: (await api('map.get', { channel, key: 'k' })).position };
  await set(channel, 'other', 1);
  const { position } = await set(channel, 'k', 2, { ...read, idempotencyKey: 'once' });
  t.match(await set(channel, 'k', 2, { ...read, idempotencyKey: 'once' }), { applied: true, duplicate: true });
  t.match(await set(channel, 'k', 3, read), { applied: false, reason: 'key_changed' });
  t.match(await set(channel, 'k', 3, { ifUnchangedSince: position.replace(/.*:/, 'other-1:') }), {
    reason: 'key_changed',
  });
  t.match(await api('map.remove', { channel, key: 'k', ...read }), { reason: 'key_changed' });
  t.match(await api('map.remove', { channel, key: 'k', ifUnchangedSince: position }), { applied: true });
  t.match(await set(channel, 'k', 3, read), { reason: 'key_not_found' });
  t.match(await set(channel, 'k', 3, { ifUnchangedSince: '0' }), { error: { field: 'ifUnchangedSince' } });
  t.match(await set(channel, 'k', 3, { ...read, only: 'new' }), { error: { message: /both a new key/ } });
});

t.test('map.list: returns each map once, in pages', async (t) => {
  for (const name of ['c', 'a', 'b']) await set(`board.listed.${name}`, 'k', 'x'.repeat(2000));
  const page = await api('map.list', { prefix: 'board.listed.', limit: 2 });
  const rest = await api('map.list', { prefix: 'board.listed.', cursor: page.nextCursor });
  t.strictSame(
    [...page.maps, ...rest.maps].map(({ channel, bytes }) => [channel.at(-1), bytes > 2000]),
    [
      ['a', true],
      ['b', true],
      ['c', true],
    ],
  );
  t.strictSame([rest.nextCursor, rest.matching], [null, { 'node-1': 3, 'node-2': 3 }]);
});

t.test('history.purge: deletes the messages of a channel, and refuses maps and channels without history', async (t) => {
  const channel = 'room.purged';
  const { position } = await api('publish', { channel, data: 'secret' });
  t.strictSame(await api('history.purge', { channel }), {});
  t.strictSame(await api('history', { channel }), { position, recovered: true, messages: [] });
  t.match(await api('history.purge', { channel: 'board.1' }), { error: { message: /is a map; use map.clear/ } });
  t.match(await api('history.purge', { channel: 'plain' }), { error: { message: /no rule/, retry: false } });
});

t.test('WebSocket protocol: a subscriber gets the state, the changes, and a gap after a clear', async (t) => {
  const channel = 'board.follow';
  await set(channel, 'a', 'one');
  const { position } = await set(channel, '"b', undefined, { base64: 'AP8=' });
  const client = await open(t);
  const entries = [
    { key: 'a', data: 'one' },
    { key: '"b', data: 'AP8=', type: 'binary' },
  ];
  t.strictSame(await follow(client, channel), [
    { op: 'state', channel, entries, position },
    { op: 'subscribe', channel, success: true, position },
  ]);
  const changes = [
    { op: 'change', channel, key: 'é', data: '{"n":1}', position: (await set(channel, 'é', { n: 1 })).position },
    {
      op: 'change',
      channel,
      key: 'a',
      removed: true,
      position: (await api('map.remove', { channel, key: 'a' })).position,
    },
  ];
  t.strictSame([await client.json(), await client.json()], changes);
  t.match(await follow(await open(t), channel, position), [...changes, { op: 'subscribe', recovered: true }]);

  await api('map.clear', { channel });
  t.strictSame(await client.json(), { op: 'gap', channel });
  t.match(await follow(client, channel), [{ op: 'state', entries: { length: 0 } }, { success: true }]);
  await set(channel, 'c', 'new');
  t.match(await client.json(), { op: 'change', key: 'c' }, 'the replaced subscription still has envelopes');
  const late = await follow(await open(t), channel, position);
  t.match(late, [{ op: 'state', entries: [{ key: 'c' }] }, { recovered: false }], 'no recovery across a clear');
});

t.test('WebSocket protocol: a subscribe of the wrong kind leaves the existing subscription in place', async (t) => {
  const client = await open(t);
  await follow(client, 'board.kind');
  await client.request({ op: 'subscribe', channel: 'room.kind', positions: true });
  t.match(await client.request({ op: 'subscribe', channel: 'board.kind' }), { error: /needs a map subscription/ });
  t.match(await follow(client, 'room.kind'), [{ error: /not a map/ }]);
  t.match(await api('publish', { channel: 'room.kind', data: 'x' }), { delivered: 1 });
  t.match(await client.json(), { op: 'message', data: 'x' });
  await set('board.kind', 'a', 'one');
  t.match(await client.json(), { op: 'change', key: 'a' });
});

t.test('WebSocket protocol: a subscriber writes only what the rules allow', async (t) => {
  const client = await open(t);
  /** Returns the response, which follows the client's own change. */
  const write = async (request: object, on = client) => {
    const frame = await on.request(request);
    return frame.op === 'change' ? on.json() : frame;
  };
  const request = { op: 'set', channel: 'board.write', key: 'a', data: { x: 1 } };
  t.match(await write(request), { code: 'forbidden', error: /subscribe to board.write before/ });
  for (const channel of ['board.write', 'cursor.1', 'small.write']) await follow(client, channel);
  t.match(await write(request), { op: 'set', success: true, position: String });
  t.match(await write({ ...request, key: undefined }), { code: 'invalid_request', error: /1 to 255 bytes/ });
  t.match(await write({ ...request, op: 'remove' }), { op: 'remove', success: true });
  t.match(await write({ op: 'remove', channel: 'cursor.1' }), { code: 'forbidden', error: /map\.clients/ });
  const large = { ...request, channel: 'small.write', data: 'x'.repeat(3000) };
  t.match(await write(large), { code: 'limit_exceeded', retry: false });
  await write({ ...request, channel: 'cursor.1' });
  t.match((await api('map.get', { channel: 'cursor.1' })).entries, [{ key: /^\d{15,}$/, data: '{"x":1}' }]);
  client.close();
  await until(async () => (await api('map.get', { channel: 'cursor.1' })).keys === 0, 'the key is removed');

  const limited = await open(t, 3);
  await follow(limited, request.channel);
  await until(async () => (await write(request, limited)).code === 'rate_limited', 'the rate limit applies');
  t.match(await follow(await open(t, 4), request.channel), [{ error: /slowConsumerPolicy/, retry: false }]);
  t.match(await follow(limited, 'room.1'), [{ error: /not a map/, retry: false }]);
});

t.test('Other protocols refuse a map with a permanent error that says so', async (t) => {
  const channel = 'board.other';
  const isAMap = /is a map/;
  const socket = await open(t, -1, '/ws/v2');
  for (const [method, params] of [
    ['publish', { data: 1 }],
    ['publish', { data: 1, idempotencyKey: 'k', wait: false }],
    ['routes.test', {}],
    ['history', {}],
    ['consumers.pull', { consumer: 'w' }],
    ['consumers.list', {}],
    ['consumers.delete', { consumer: 'w' }],
    ['subscribe', { channel: undefined, channels: [channel] }],
    ['subscribe', { channel: undefined, channels: [channel], consumer: 'w' }],
  ]) {
    const { error } = await socket.request({ jsonrpc: '2.0', method, params: { channel, ...params }, id: 1 });
    t.match(error?.data, { code: 'invalid_argument', message: isAMap, retry: false }, method);
    t.notMatch(error?.data.message, /history (rule|setting)/);
  }
  t.match(JSON.parse(await post(first, '/v1/publish', { channel, data: 1 })), { E: { c: 101, m: isAMap } });
  const history = await fetch(`http://${first.addresses.api}/v1/channels/${channel}/history`);
  t.match(await history.json(), { E: { c: 101, m: isAMap } });

  for (const command of [
    ['publish', channel, 'x'],
    ['history', channel],
    ['subscribe', channel],
  ]) {
    const args = [MAIN, ...command, '--api', first.addresses.api];
    t.match(await failure(promisify(execFile)(NODE, args, { env: {} })), { stderr: isAMap }, `lumesh ${command[0]}`);
  }

  const rpc = lumeshClient(first.addresses.grpc);
  t.teardown(() => rpc.close());
  const invalid = { code: grpc.status.INVALID_ARGUMENT, details: isAMap };
  for (const method of ['publish', 'history'])
    t.match(await new Promise((resolve) => rpc[method]({ channel }, resolve)), invalid, `gRPC ${method}`);
  t.match(await failure(subscribe(rpc, [channel]).toArray()), invalid, 'gRPC subscribe');

  const redis = new Redis(`redis://${first.addresses.redis}`);
  t.teardown(() => redis.disconnect());
  await t.rejects(redis.publish(channel, 'x'), isAMap);
  await t.rejects(redis.subscribe(channel), isAMap);

  t.equal(await statusOf(backend(first).trigger(channel, 'event', {})), 400);
  t.match(await failure(join(pusherJs(t, first), channel)), { status: 400, error: isAMap });

  const tcp = connect(Number(first.addresses.clients[5].split(':')[1]), '127.0.0.1');
  t.teardown(() => tcp.destroy());
  for (const line of [`subscribe ${channel}`, `publish ${channel} x`]) {
    tcp.write(`${line}\n`);
    t.match(String(await once(tcp, 'data')), /^error .*is a map/, `TCP ${line}`);
  }

  const client = await open(t);
  for (const op of ['subscribe', 'publish', 'history'])
    t.match(await client.request({ op, channel, data: 1 }), { error: isAMap, retry: false }, op);
  const { refusals } = await api('refusals.list', { channel });
  t.strictSame(new Set(refusals.map(({ reason }) => reason)), new Set(['bad_request']));
});
