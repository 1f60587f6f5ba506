/** Applies `groupLimit` on real nodes, through each protocol and through a gateway, and reads the usage by group. */
import grpc from '@grpc/grpc-js';
import { Redis } from 'ioredis';
import { SignJWT } from 'jose';
import Pusher from 'pusher';
import t from 'tap';
import { METHODS } from '../../../../src/api/methods/table.js';
import { refusals } from '../../../../src/cli/remote/list-commands.js';
import { top } from '../../../../src/cli/remote/top.js';
import { createNodeFrom } from '../../../../src/node/index.js';
import { PERIOD_MS } from '../../../../src/node/monitoring/usage/channel-usage.js';
import { createClock } from '../../../../src/runtime/clock.js';
import { lumeshClient, publishStream } from '../../../api/grpc/lumesh-client.js';
import { Client, loadSettings, quietLog } from '../../../node/cluster.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { currentTuning } from '../../../support/long-timeouts.js';
import { until } from '../../../support/until.js';

const LIMIT = 3;
const app = { id: '1', key: 'key', secret: 'only-for-this-test-0123456789abcdef' };
const bind = { port: 0, bind: '127.0.0.1' };
const lines = [];
const nodes = [];
/** The time of the limits, which is paused unless a test advances it. */
let limitTime = 0;
/** The timers of the usage figures run only when a test calls them. */
const periodTimers = new Set();

const settingsOf = (id, groupLimit = { perSecond: LIMIT, overrides: [{ groups: ['large'], perSecond: 0 }] }) => ({
  channelGroups: ['{group}:*', '{group}/*', '{group}.*', 'cache-{group}'],
  groupLimit,
  cluster: { seeds: id === 'node-1' ? [] : [nodes[0].addresses.peers] },
  ...(id === 'gateway' ? { node: { role: 'gateway' } } : { storage: { directory: `${root}/${id}`, bootstrap: 2 } }),
  clients: { token: { hmacSecret: app.secret }, subscribe: ['*:*'], publish: ['*:log'], mapWrite: ['*:map'] },
  servers: [
    { ...bind, centrifuge: true },
    { ...bind, protocol: 'pusher', apps: [{ ...app, clientEvents: true }] },
    { ...bind, protocol: 'durable-streams', read: ['*'], write: ['*'] },
  ],
  streams: { defaultTtlSeconds: 3600 },
  history: [
    { channels: ['*:map'], map: { clients: ['set'] } },
    { channels: ['*:log'], durable: true },
  ],
});

const root = temporaryDirectory(t);
t.teardown(() => Promise.all(nodes.map((node) => node.close())));
for (const id of ['node-1', 'node-2', 'gateway']) {
  const real = createClock();
  const after = (ms, run) => {
    if (ms !== PERIOD_MS || !/startCensus|beginPeriod|census\.[jt]s/.test(new Error().stack))
      return real.after(ms, run);
    periodTimers.add(run);
    return () => periodTimers.delete(run);
  };
  const clock = Object.assign(Object.create(real), { after });
  const options = { log: quietLog(lines), clock, tuning: currentTuning() };
  const node = await createNodeFrom(loadSettings(id, settingsOf(id)), options);
  for (const { limit } of Object.values(node.mesh.callers))
    limit.deps = { ...limit.deps, clock: { now: () => limitTime } };
  nodes.push(node);
}
await Promise.all(nodes.map(({ ready }) => ready));
const gateway = nodes[2];
const { addresses } = gateway;
const portOf = (address) => address.split(':')[1];

const post = (path, body, node = gateway) =>
  fetch(`http://${node.addresses.api}${path}`, { method: 'POST', body: JSON.stringify(body) });
const call = async (method, params, node = gateway) => (await post(`/v2/${method}`, params, node)).json();
const codeOf = async (method, params) => (await call(method, params)).error?.code ?? 'ok';

function endPeriod() {
  const timers = [...periodTimers];
  periodTimers.clear();
  for (const run of timers) run();
}

const rpc = lumeshClient(addresses.grpc);
const redis = new Redis({ port: portOf(addresses.redis), host: '127.0.0.1' });
const pusher = new Pusher({ ...app, appId: app.id, host: '127.0.0.1', port: portOf(addresses.clients[1]) });
const token = await new SignJWT({ sub: 'ann' })
  .setProtectedHeader({ alg: 'HS256' })
  .setExpirationTime('1h')
  .sign(Buffer.from(app.secret));
const browser = await Client.open(addresses.clients[0], `/?token=${token}`);
const backend = await Client.open(addresses.api, '/ws/v2');
t.teardown(() => [rpc.close(), redis.disconnect(), browser.close(), backend.close()]);

// Each test has its own Centrifugo connection. A longer-lived one would receive a ping in place of a response.
let centrifuge: Client;
t.beforeEach(async () => {
  centrifuge = await Client.open(addresses.clients[0], '/connection/websocket');
  await centrifuge.request({ id: 1, connect: { token } });
});
t.afterEach(() => centrifuge.close());

async function askBrowser(request) {
  browser.send({ ...request, id: 1 });
  for (;;) {
    const response = JSON.parse(await browser.text());
    if (response.id === 1) return response.code ?? 'ok';
  }
}
const askCentrifuge = async (command) => (await centrifuge.request({ id: 2, ...command })).error?.code ?? 'ok';
const askServerApi = async (method, params) =>
  (await (await post(`/api/${method}`, params)).json()).error?.code ?? 'ok';
const askStream = async (group, method) => {
  const { status } = await fetch(`http://${addresses.clients[2]}/v1/stream/${group}/a`, {
    method,
    headers: { authorization: `Bearer ${token}` },
  });
  return status < 300 || status === 404 ? 'ok' : status;
};
const outcomeOf = (promise, describe) => promise.then(() => 'ok', describe);
const data = Buffer.from('1');

/** Each path has the refusal that its caller sees, and a function that makes one operation in a group. */
const PATHS = {
  'publish without history': ['group_limited', (g) => codeOf('publish', { channel: `${g}:plain`, data: 1 })],
  'durable publish': ['group_limited', (g) => codeOf('publish', { channel: `${g}:log`, data: 1 })],
  history: ['group_limited', (g) => codeOf('history', { channel: `${g}:log` })],
  'map.set': ['group_limited', (g) => codeOf('map.set', { channel: `${g}:map`, key: 'a', data: 1 })],
  'map.get': ['group_limited', (g) => codeOf('map.get', { channel: `${g}:map` })],
  'version 1': [
    429,
    async (g) => ({ 200: 'ok', 429: 429 })[(await post('/v1/mesh/publish', { c: `${g}:a`, d: 'x' })).status],
  ],
  'WebSocket API': [
    'group_limited',
    async (g) => {
      const request = { jsonrpc: '2.0', method: 'publish', params: { channel: `${g}:plain`, data: 1 }, id: 1 };
      return (await backend.request(request)).error?.data.code ?? 'ok';
    },
  ],
  'gRPC Publish': [
    grpc.status.RESOURCE_EXHAUSTED,
    (g) => new Promise((resolve) => rpc.publish({ channel: `${g}:a`, data }, (error) => resolve(error?.code ?? 'ok'))),
  ],
  'gRPC PublishStream': [
    104,
    (g) =>
      new Promise((resolve) =>
        publishStream(rpc)
          .on('data', ({ error }) => resolve(error?.code ?? 'ok'))
          .end({ channel: `${g}:a`, data }),
      ),
  ],
  Redis: [true, (g) => outcomeOf(redis.publish(`${g}:a`, 'x'), ({ message }) => message.includes(`group ${g} `))],
  'Pusher trigger': [503, (g) => outcomeOf(pusher.trigger(`cache-${g}`, 'event', 'x'), ({ status }) => status)],
  'Centrifugo API publish': [111, (g) => askServerApi('publish', { channel: `${g}:log`, data: 1 })],
  'Centrifugo API history': [111, (g) => askServerApi('history', { channel: `${g}:log` })],
  'Centrifugo client publish': [111, (g) => askCentrifuge({ publish: { channel: `${g}:log`, data: 1 } })],
  'Lua publish': ['rate_limited', (g) => askBrowser({ op: 'publish', channel: `${g}:log`, data: 1 })],
  'Lua history': ['rate_limited', (g) => askBrowser({ op: 'history', channel: `${g}:log` })],
  'Lua map write': [
    'rate_limited',
    async (g) => {
      await askBrowser({ op: 'subscribe', channel: `${g}:map`, map: true });
      return askBrowser({ op: 'set', channel: `${g}:map`, key: 'a', data: 1 });
    },
  ],
  'stream write': [429, (g) => askStream(g, 'PUT')],
  'stream read': [429, (g) => askStream(g, 'GET')],
};

for (const [i, [name, [refusal, operate]]] of Object.entries(PATHS).entries())
  t.test(`groupLimit: limits ${name} on a gateway, and no other group`, async (t) => {
    const outcomes = [];
    for (let n = 0; n <= LIMIT; n++) outcomes.push(await operate(`flood${i}`));
    outcomes.push(await operate(`other${i}`));
    limitTime += 500;
    outcomes.push(await operate(`flood${i}`));
    t.strictSame(outcomes, ['ok', 'ok', 'ok', refusal, 'ok', 'ok']);
    const listed = await call('refusals.list', { group: `flood${i}` }, nodes[0]);
    t.match(listed.groups, [{ group: `flood${i}`, reason: 'group_limit', count: 1, nodes: ['gateway'] }]);
    if (/^Centrifugo (client|API publish)/.test(name))
      t.match(listed.refusals, [{ group: `flood${i}`, reason: 'rate_limit' }]);
    else t.strictSame(listed.refusals, []);
  });

const LIMITED = { code: 'group_limited', retry: true, retryAfterSeconds: 0.7, executed: false };
const codesOf = ({ results }) => results.map(({ error }) => error?.code ?? 'ok');

const publishTo = (group) => codeOf('publish', { channel: `${group}:plain`, data: 1 });
const isLimited = ({ error }) => error?.code === 111;
const SIZE = 4 * LIMIT;
const outcomesOf = (response, name = 'results') =>
  response.error ? [response.error.code] : codesOf({ results: response[name] });
const serverBatch = (mode) => async (channels, idempotency_key) => {
  const commands = channels.map((channel) => ({ publish: { channel, data: 1, idempotency_key } }));
  const { replies } = await (await post('/api/batch', { commands, [mode]: true })).json();
  return replies.map((reply) => (isLimited(reply) ? 'limited' : 'ok'));
};
const apiBatch = (ordered) => async (channels, idempotencyKey) =>
  outcomesOf(
    await call('batch', { publishes: channels.map((channel) => ({ channel, data: 1, idempotencyKey })), ordered }),
  );
const LARAVEL = "for i = 2, #ARGV do redis.call('publish', ARGV[i], ARGV[1]) end";

/** Each function sends one request that publishes to the channels, and returns 'ok' or an error for each part or the whole. */
const KEYED_REQUESTS = {
  broadcast: async (channels, idempotencyKey) =>
    outcomesOf(await call('broadcast', { channels, data: 1, idempotencyKey })),
  batch: apiBatch(false),
  'ordered batch': apiBatch(true),
  'Centrifugo broadcast': async (channels, idempotency_key) => {
    const { result } = await (await post('/api/broadcast', { channels, data: 1, idempotency_key })).json();
    return result.responses.map((response) => (isLimited(response) ? 'limited' : 'ok'));
  },
  'Centrifugo sequential batch': serverBatch('sequential'),
  'Centrifugo parallel batch': serverBatch('parallel'),
  'Centrifugo ordered batch': serverBatch('ordered'),
  'gRPC Broadcast': (channels, key) =>
    new Promise((resolve) =>
      rpc.broadcast({ channels, data, key }, (error, reply) => resolve(error ? [error.code] : codesOf(reply))),
    ),
};
/** These have no result for each part. */
const ATOMIC_REQUESTS = {
  'version 1 broadcast': async (c) => [(await post('/v1/mesh/broadcast', { c, d: 'x' })).ok ? 'ok' : 'limited'],
  'Pusher trigger': async (channels) => [await outcomeOf(pusher.trigger(channels, 'event', 'x'), String)],
  'Pusher batch': async (channels) => {
    const batch = channels.slice(-10).map((channel) => ({ channel, name: 'event', data: 'x' }));
    return [await outcomeOf(pusher.triggerBatch(batch), String)];
  },
  "Laravel's script": async (channels) => [await outcomeOf(redis.eval(LARAVEL, 0, 'x', ...channels), String)],
};
const REQUESTS = {
  ...KEYED_REQUESTS,
  ...ATOMIC_REQUESTS,
  'Redis transaction': async (channels) =>
    (await redis.multi(channels.map((channel) => ['publish', channel, 'x'])).exec()).map(([error]) => error ?? 'ok'),
};

for (const [i, [name, send]] of Object.entries(REQUESTS).entries())
  t.test(`groupLimit: admits or refuses a request whole (${name})`, async (t) => {
    const group = `whole${i}`;
    const channels = Array.from({ length: name === 'Pusher batch' ? 10 : SIZE }, (_, n) => `${group}.${n}`);
    const published = t.capture(gateway.mesh.parts.traffic, 'published');
    const isOk = (outcome) => outcome === 'ok';
    t.ok((await send(channels, 'key')).every(isOk));
    t.equal(published().length, channels.length);
    limitTime += 1000;
    t.notOk((await send(channels, 'other')).some(isOk), 'the group is in debt');
    if (name in ATOMIC_REQUESTS) t.notOk((await send([`free${i}.a`, channels[0]])).some(isOk));
    t.equal(published().length, 0);
    limitTime += 4000;
    if (!(name in KEYED_REQUESTS)) return t.equal(await publishTo(group), 'ok');
    for (let n = 0; n < 3; n++) t.ok((await send(channels, 'key')).every(isOk), 'duplicates cost nothing');
    t.equal(await publishTo(group), 'ok');
  });

t.test('groupLimit: tells the writers and readers of a stream how long their group is in debt', async (t) => {
  gateway.mesh.callers.client.limit.charge('debt', 11 * LIMIT);
  const headers = { authorization: `Bearer ${token}` };
  for (const method of ['PUT', 'GET']) {
    const response = await fetch(`http://${addresses.clients[2]}/v1/stream/debt/a`, { method, headers });
    t.strictSame([response.status, response.headers.get('retry-after')], [429, '11']);
  }
});

for (const ordered of [false, true])
  t.test(`groupLimit: decides for each group of a batch with ordered: ${ordered}`, async (t) => {
    const group = `batch-${ordered}`;
    const publishes = [0, 1, 2, 3].map((data) => ({ channel: `${group}:log`, data }));
    const other = { channel: `other-${group}:log`, data: 1 };
    t.strictSame(codesOf(await call('batch', { publishes, ordered })), ['ok', 'ok', 'ok', 'ok']);
    const mixed = await call('batch', { publishes: [...publishes.slice(2), other], ordered });
    t.match(mixed.results, [{ error: { ...LIMITED, group } }, { error: { ...LIMITED, group } }, { duplicate: false }]);
    const whole = await post('/v2/batch', { publishes, ordered });
    t.strictSame([whole.status, whole.headers.get('retry-after')], [429, '1']);
    t.match((await whole.json()).error, { ...LIMITED, group, message: new RegExp(`${group} .* 3 .*groupLimit`) });
    const { messages } = await call('history', { channel: `${group}:log` }, nodes[0]);
    t.strictSame(
      messages.map(({ data }) => data),
      ['0', '1', '2', '3'],
    );
  });

for (const ordered of [false, true])
  t.test(`groupLimit: admits the map writes of a batch whole with ordered: ${ordered}`, async (t) => {
    const channel = `keys-${ordered}:map`;
    const mapWrites = [...'abcd'].map((key) => ({ set: { channel, key, data: 1, idempotencyKey: key } }));
    const send = async () => outcomesOf(await call('batch', { mapWrites, ordered }), 'mapResults');
    t.strictSame([await send(), await send()], [['ok', 'ok', 'ok', 'ok'], ['group_limited']]);
    limitTime += 1000;
    for (let n = 0; n < 2; n++) t.strictSame(await send(), ['ok', 'ok', 'ok', 'ok'], 'duplicates cost nothing');
  });

t.test('groupLimit: pauses within a request that is far above the limit, and keeps its order', async (t) => {
  const publishes = Array.from({ length: 120 }, (_, data) => ({ channel: 'paced:log', data }));
  let count = 0;
  let burst = 0;
  t.capture(gateway.mesh.parts.traffic, 'published', () => count++ === 0 && setImmediate(() => (burst = count)));
  const { results } = await call('batch', { publishes });
  t.equal(burst, LIMIT + 50);
  t.strictSame(
    results.map(({ position }) => Number(position.split(':')[1])),
    publishes.map(({ data }) => data + 1),
  );
});

t.test('groupLimit: admits only one of several concurrent sequential batches of Centrifugo', async (t) => {
  const send = () => serverBatch('sequential')(Array(50).fill('concurrent:log'));
  const outcomes = (await Promise.all([send(), send(), send()])).flat();
  t.equal(outcomes.filter((outcome) => outcome === 'ok').length, 50);
});

t.test("groupLimit: the invalid calls of Centrifugo's sequential batch cost nothing", async (t) => {
  const commands = [1, undefined, undefined, undefined].map((data) => ({ publish: { channel: 'invalid:a', data } }));
  await (await post('/api/batch', { commands })).json();
  t.strictSame([await publishTo('invalid'), await publishTo('invalid')], ['ok', 'ok']);
});

t.test("groupLimit: Pusher's client events do not use their backend's limit", async (t) => {
  const channel = 'private-tab.a';
  const client = await Client.open(addresses.clients[1], `/app/${app.key}?protocol=7`);
  t.teardown(() => client.close());
  const { socket_id } = JSON.parse(JSON.parse(await client.text()).data);
  await client.request({
    event: 'pusher:subscribe',
    data: { channel, ...pusher.authorizeChannel(socket_id, channel) },
  });
  for (let n = 0; n <= LIMIT; n++) client.send({ event: 'client-typing', channel, data: 'x' });
  t.match(await client.text(), /3 operations per second for clients/);
  t.match((await call('refusals.list', { channel })).refusals, [{ reason: 'rate_limit' }]);
  t.equal((await pusher.trigger(channel, 'event', 'x')).status, 200);
});

t.test('groupLimit: logs the group', async (t) => {
  const groups = lines.flatMap(({ fields }) => (fields?.reason === 'group_limit' ? (fields.group ?? []) : []));
  t.strictSame(groups.slice(0, 2), ['flood0', 'flood1']);
});

t.test("groupLimit: refuses the map write of Centrifugo's client with error 111", async (t) => {
  const map = { channel: 'drawing:map', type: 1 };
  t.equal(await askCentrifuge({ subscribe: { ...map, phase: 2 } }), 'ok');
  for (let n = 0; n < LIMIT; n++) await askCentrifuge({ publish: { channel: 'drawing:log', data: 1 } });
  t.equal(await askCentrifuge({ publish: { ...map, key: 'a', data: 1 } }), 111);
  t.match((await call('refusals.list', { group: 'drawing' })).refusals, [
    { channel: map.channel, reason: 'rate_limit' },
  ]);
});

t.test('groupLimit: `lumesh refusals` sums the refusals of a group over all nodes', async (t) => {
  for (const node of nodes)
    for (let n = 0; n < LIMIT + 2; n++) await call('publish', { channel: `everywhere:${n}`, data: 1 }, node);
  const list = await call('refusals.list', {});
  t.strictSame(METHODS['refusals.list'].result.parse(list), list);
  let text = '';
  await refusals({ api: `http://${addresses.api}`, group: 'everywhere', limit: 5 }, (printed) => (text += printed));
  t.match(text, /^GROUP .*\neverywhere +group_limit .* 6 +gateway, node-1, node-2$/);
});

t.test("groupLimit: clients do not use their backend's limit", async (t) => {
  const ofClients = Object.entries(PATHS).filter(([name]) => /^(Lua|stream|Centrifugo client)/.test(name));
  const history = [111, (g) => askCentrifuge({ history: { channel: `${g}:log` } })];
  for (const [i, [name, [refusal, operate]]] of [...ofClients, ['Centrifugo client history', history]].entries()) {
    const group = `tab${i}`;
    if (name.includes('client history')) await askCentrifuge({ subscribe: { channel: `${group}:log` } });
    for (let n = 0; n < LIMIT; n++) await operate(group);
    t.equal(await operate(group), refusal, name);
    const read = await codeOf('history', { channel: `${group}:log` });
    t.strictSame([read, await publishTo(group), await publishTo(group)], ['ok', 'ok', 'ok']);
  }
});

t.test("groupLimit: a producer's repeated append to a stream costs nothing", async (t) => {
  const url = `http://${addresses.clients[2]}/v1/stream/producer/a`;
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'text/plain' };
  await fetch(url, { method: 'PUT', headers });
  const stamp = { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': '0' };
  for (let n = 0; n <= LIMIT; n++)
    t.ok((await fetch(url, { method: 'POST', headers: { ...headers, ...stamp }, body: 'x' })).ok);
});

t.test('groupLimit: records a purge that is part of a batch', async (t) => {
  const purges = t.capture(gateway.mesh, 'onPurge');
  await post('/api/batch', { commands: [{ history_remove: { channel: 'purged:log' } }] });
  t.match(purges(), [{ args: ['purged:log', 0] }]);
});

t.test('groupLimit: a forbidden write uses none of the limit, and a limited group can be cleaned up', async (t) => {
  for (let i = 0; i <= LIMIT; i++)
    t.equal(await askBrowser({ op: 'set', channel: 'victim:map', key: 'a', data: 1 }), 'forbidden');
  for (let i = 0; i <= LIMIT; i++)
    t.equal(await codeOf('publish', { channel: 'victim:log', data: 1 }), i < LIMIT ? 'ok' : 'group_limited');
  t.equal(await askBrowser({ op: 'subscribe', channel: 'victim:log' }), 'ok');
  t.equal(await codeOf('history.purge', { channel: 'victim:log' }), 'ok');
});

t.test('groupLimit: follows a reload', async (t) => {
  async function accepted() {
    let count = 0;
    while ((await publishTo('reloaded')) === 'ok') count++;
    return count;
  }
  t.equal(await accepted(), LIMIT);
  gateway.reload(loadSettings('gateway', settingsOf('gateway', { perSecond: 5 })));
  t.equal(await accepted(), 5);
  gateway.reload(loadSettings('gateway', settingsOf('gateway')));
});

async function printTop() {
  let text = '';
  await top({ api: `http://${addresses.api}`, interval: 0.01, once: true }, (printed) => (text += printed));
  return text;
}

t.test('Usage: names the group with the most reads, subscriptions and stored bytes', async (t) => {
  for (let i = 0; i < 20; i++) await askBrowser({ op: 'subscribe', channel: `large:${i}` });
  await call('publish', { channel: 'large:log', data: 'x'.repeat(50_000) });
  t.strictSame((await call('channels.groups', {})).groups, []);
  endPeriod();
  await until(async () => (await call('channels.groups', {})).groups[0]?.storedBytes !== null, 'the stores are read');
  for (const node of nodes) await call('history', { channel: 'large:log' }, node);
  endPeriod();
  const { groups, unconfirmed } = await call('channels.groups', {});
  t.match(groups[0], { group: 'large', publishesPerSecond: 0, subscriptions: 20 });
  t.strictSame([groups[0].readsPerSecond > 0, Math.round(groups[0].storedBytes / 50_000), unconfirmed], [true, 2, []]);
  t.match(await printTop(), /\nGROUP .* READS\/S .* SUBSCRIPTIONS +STORED\nlarge .* 20 +9\d\.\d KB\n/);
  const metricsOf = async (node) => (await fetch(`http://${node.addresses.api}/metrics`)).text();
  t.match(await metricsOf(gateway), /^lumesh_channel_group_subscriptions\{group="large"\} 20$/m);
  t.match(await metricsOf(nodes[0]), /^lumesh_channel_group_stored_bytes\{group="large"\} 50\d{3}$/m);
  await until(async () => {
    await call('history', { channel: 'large:log', limit: 0 });
    return (await call('channels.traffic', {})).channels[0]?.readsPerSecond > 0;
  }, 'the traffic has a window with reads');
  t.match(await printTop(), /READS\/S\nlarge:log +0 +0 +\d/);
});

t.test('Usage: names the nodes whose figures are missing', async (t) => {
  const { rpc } = gateway.mesh.parts;
  const { requestTo } = rpc;
  rpc.requestTo = (nodeId, ...rest) => requestTo.call(rpc, nodeId === 'node-2' ? 'absent' : nodeId, ...rest);
  t.strictSame((await call('channels.groups', {})).unconfirmed, ['node-2']);
  t.match(await printTop(), /These figures do not include node-2\./);
});
