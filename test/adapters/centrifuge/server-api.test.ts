/** Tests Centrifugo's server API on two nodes. Requests go to one node and affect clients of the other. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import t from 'tap';
import type { ServerDeps } from '../../../src/adapters/centrifuge/server-api/deps.js';
import { MethodDispatcher } from '../../../src/adapters/centrifuge/server-api/dispatcher.js';
import { createHeapBudgets } from '../../../src/flow-control/heap-budget.js';
import { startMesh } from '../../node/cluster.js';
import { missing } from '../../support/missing.js';
import { until } from '../../support/until.js';
import { connect, next, scripted, subscribe, urlOf } from './servers.js';

const LUA = `
function on_connect(client_id, request) return { user = request.data and mix.json_decode(request.data) } end
function on_subscribe(request) return {} end
`;
const KEY = 'the backend key';
const users = [
  { username: 'shop', password: KEY, roles: ['read' as const, 'write' as const] },
  { username: 'monitor', password: 'read-only key', roles: ['read' as const] },
];
const history = [{ channels: ['stored.*'], size: 10 }];
const [one, two] = await startMesh(2, { servers: [scripted(t, LUA)], access: { users }, history });
t.teardown(() => Promise.all([one.close(), two.close()]));

const url = `http://${one.addresses.api}/api`;

async function callHttp(path: string, body: unknown, headers: Record<string, string> = { 'x-api-key': KEY }) {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const response = await fetch(`${url}${path}`, { method: 'POST', body: text, headers });
  return { status: response.status, text: await response.text() };
}

/** Calls a method and returns its parsed response. */
const call = async (method: string, request: unknown) => JSON.parse((await callHttp(`/${method}`, request)).text);
const nothing = { result: {} };

t.test('Server API: publish and broadcast preserve payloads', async (t) => {
  const [, got] = await subscribe(connect(t, urlOf(two), { data: 'ann' }), 'news');
  t.strictSame(await call('publish', { channel: 'news', data: { a: 1 } }), nothing);
  t.strictSame(
    (await callHttp('/publish', '{"data":{"n":12345678901234567890},"channel":"news"}')).text,
    '{"result":{}}',
  );
  t.strictSame(await call('publish', { channel: 'news', b64data: 'AAEC' }), nothing);
  t.strictSame(await call('publish', { channel: 'news', b64data: btoa('{"b":2}') }), nothing);
  t.match(
    await call('publish', { channel: 'news', b64data: 'AAECA' }),
    { error: { code: 107 } },
    'truncated base64 is rejected',
  );
  const many = Array.from({ length: 1000 }, (_, i) => `nobody:${i}`);
  t.equal((await call('broadcast', { channels: many, data: 1 })).result.responses.length, many.length);
  t.match(await call('broadcast', { channels: ['news', 'a b', 'stored.1'], data: 'all', idempotency_key: 'k' }), {
    result: {
      responses: [
        { result: {} },
        { error: { code: 107, message: /white space/ } },
        { result: { offset: 1, epoch: String } },
      ],
    },
  });
  await until(() => got.length === 5);
  t.strictSame(got, [{ a: 1 }, { n: Number('12345678901234567890') }, 'AAEC', { b: 2 }, 'all']);
});

t.test('Server API: history returns pages in both directions', async (t) => {
  for (const data of [1, 2, 3]) await call('publish', { channel: 'stored.2', data });
  const all = await call('history', { channel: 'stored.2', limit: -1 });
  t.match(all.result, { offset: 3, publications: [{ data: 1, offset: 1 }, { data: 2 }, { data: 3 }] });
  const { epoch } = all.result;
  const rest = await call('history', { channel: 'stored.2', limit: 1, since: { offset: 1, epoch } });
  t.match(rest.result.publications, [{ data: 2, offset: 2 }]);
  t.strictSame((await call('history', { channel: 'stored.2' })).result, { publications: [], offset: 3, epoch });
  t.match(await call('history', { channel: 'stored.2', limit: 1, since: { offset: 9, epoch } }), {
    error: { code: 112 },
  });
  t.match(await call('history', { channel: 'news', limit: 1 }), { error: { code: 108 } });
  const page = async (question: object) => {
    const { result } = await call('history', { channel: 'stored.2', limit: 2, ...question });
    return result.publications.map(({ data }: { data: number }) => data);
  };
  t.strictSame(await page({ reverse: true, since: { offset: 2, epoch } }), [1], 'the page ends at the oldest message');
  t.strictSame(await page({ reverse: true, since: { offset: 1, epoch } }), []);
  // The history holds 10 messages, and up to 100 briefly, so this evicts the oldest ones.
  for (let data = 4; data <= 112; data++) await call('publish', { channel: 'stored.2', data });
  t.strictSame(await page({}), [103, 104], 'the first page starts at the oldest retained message');
  t.strictSame(await page({ since: { offset: 104, epoch } }), [105, 106]);
  t.strictSame(await page({ since: { offset: 1, epoch } }), [103, 104], 'evicted messages are skipped');
  t.strictSame(await page({ since: { offset: 106, epoch: '' } }), [107, 108]);
  t.strictSame(await page({ reverse: true }), [112, 111]);
  t.strictSame(await page({ reverse: true, since: { offset: 111, epoch } }), [110, 109]);
  const [, got] = await subscribe(connect(t, urlOf(two), { data: 'ann' }), 'stored.2');
  t.strictSame(await call('publish', { channel: 'stored.2', data: 'typing', skip_history: true }), nothing);
  t.match(await call('publish', { channel: 'stored.2', data: 113 }), { result: { offset: 113 } });
  await until(() => got.length === 2);
  t.strictSame(
    [got, await page({ reverse: true })],
    [
      ['typing', 113],
      [113, 112],
    ],
  );
  const twice = { channel: 'stored.2', data: 4, idempotency_key: 'once' };
  t.strictSame(await call('publish', twice), await call('publish', twice));
});

t.test('Server API: history_remove deletes messages on all nodes and preserves offsets', async (t) => {
  const [, got] = await subscribe(connect(t, urlOf(two), { data: 'ann' }), 'stored.3');
  for (const data of [1, 2]) await call('publish', { channel: 'stored.3', data });
  const { epoch } = (await call('history', { channel: 'stored.3' })).result;
  t.strictSame(await call('history_remove', { channel: 'stored.3' }), nothing);
  t.strictSame((await call('history', { channel: 'stored.3', limit: -1 })).result, {
    publications: [],
    offset: 2,
    epoch,
  });
  const comesBack = async (offset: number) => {
    const client = connect(t, urlOf(two), { data: 'ann' });
    const subscription = client.newSubscription('stored.3', { since: { offset, epoch } });
    const subscribed = next<{ wasRecovering: boolean; recovered: boolean }>(subscription, 'subscribed');
    subscription.subscribe();
    const { wasRecovering, recovered } = await subscribed;
    return [wasRecovering, recovered];
  };
  t.strictSame(
    [await comesBack(1), await comesBack(2)],
    [
      [true, false],
      [true, true],
    ],
  );
  t.strictSame(await call('publish', { channel: 'stored.3', data: 3 }), { result: { offset: 3, epoch } });
  await until(() => got.length === 3);
  t.strictSame(got, [1, 2, 3]);
  t.match(await call('history_remove', { channel: 'news' }), { error: { code: 108 } });
  t.match(await call('history_remove', { channel: 'a b' }), { error: { code: 107 } });
});

t.test(
  "Server API: subscribe, unsubscribe, refresh and disconnect reach a user's connections on all nodes",
  async (t) => {
    const [phone, tablet, other] = [one, two, two].map((node, i) =>
      connect(t, urlOf(node), { data: i < 2 ? 'bea' : 'cy' }),
    );
    const ids = await Promise.all(
      [phone, tablet, other].map((client) => next<{ client: string }>(client, 'connected')),
    );
    const nextOnBoth = (name: string) => Promise.all([phone, tablet].map((client) => next(client, name)));
    other.on('subscribed', () => t.fail("another user's connection must not be subscribed"));

    const subscribed = nextOnBoth('subscribed');
    t.strictSame(await call('subscribe', { user: 'bea', channel: 'hers', data: { hi: 1 } }), nothing);
    t.match(await subscribed, [{ channel: 'hers', data: { hi: 1 } }, { channel: 'hers' }]);
    const publications = nextOnBoth('publication');
    await call('publish', { channel: 'hers', data: 'x' });
    t.match(await publications, [{ data: 'x' }, { data: 'x' }]);
    t.match(await call('channels', { pattern: 'her*' }), { result: { channels: { hers: { num_clients: 2 } } } });
    const unsubscribed = nextOnBoth('unsubscribed');
    t.strictSame(await call('unsubscribe', { user: 'bea', channel: 'hers' }), nothing);
    await unsubscribed;

    t.strictSame(await call('refresh', { user: 'bea', expire_at: Math.floor(Date.now() / 1000) + 1000 }), nothing);
    const gone = next(tablet, 'disconnected');
    const disconnect = { code: 4501, reason: 'sold' };
    t.strictSame(await call('disconnect', { user: 'bea', whitelist: [ids[0].client], disconnect }), nothing);
    t.strictSame(await gone, disconnect);
    t.equal(phone.state, 'connected');
    const last = next(phone, 'disconnected');
    t.strictSame(await call('disconnect', { user: 'bea', client: ids[0].client }), nothing);
    t.match(await last, { code: 3503 });
    t.equal(other.state, 'connected');

    const nobody = connect(t, urlOf(two));
    const { client } = await next<{ client: string }>(nobody, 'connected');
    const ended = next(nobody, 'disconnected');
    t.strictSame(await call('disconnect', { client }), nothing, 'an anonymous client can be addressed by its ID');
    await ended;
  },
);

t.test('Server API: accepts batches and the legacy line format', async (t) => {
  const commands = [{ publish: { channel: 'x', data: 1 } }, { dance: {} }, { info: {} }];
  const { replies } = JSON.parse((await callHttp('/batch', { commands })).text);
  t.match(replies, [{ publish: {} }, { error: { code: 104 } }, { info: { nodes: { length: 2 } } }]);
  t.strictSame(JSON.parse((await callHttp('/batch', { commands, parallel: true })).text).replies.length, 3);
  const lines = ['{"method":"publish","params":{"channel":"x","data":{}}}', '{"method":"nothing"}'].join('\n');
  t.equal((await callHttp('', lines)).text, '{"result":{}}\n{"error":{"code":104,"message":"method not found"}}');
  t.strictSame(await call('rpc', { method: 'a' }), { error: { code: 104, message: 'method not found' } });
});

t.test('Server API: in an ordered batch, a failed publish stops the later ones of its channel', async (t) => {
  const [, got] = await subscribe(connect(t, urlOf(two), { data: 'ann' }), 'stored.ordered');
  const publish = (data: unknown, more = {}) => ({ publish: { channel: 'stored.ordered', data, ...more } });
  const numbers = Array.from({ length: 30 }, (_, i) => i + 1);
  const commands = [
    ...numbers.map((n) => publish(n, { skip_history: n % 7 === 0 })),
    publish('unsupported', { version: 1 }),
    publish('stopped'),
    publish('independent', { channel: 'stored.other' }),
  ];
  const { replies } = await call('batch', { commands, ordered: true });
  t.match(replies.slice(29), [
    { publish: { offset: 26 } },
    { error: { code: 108 } },
    { error: { code: 100, message: /an earlier message to this channel/ } },
    { publish: { offset: 1 } },
  ]);
  await call('publish', publish('last').publish);
  await until(() => got.length > 30);
  t.strictSame(got, [...numbers, 'last']);
  const refused = await callHttp('/batch', { commands: [publish(1)], ordered: true }, { 'x-api-key': 'read-only key' });
  t.match(refused.text, /"code":103/);
});

t.test('MethodDispatcher: yields to the event loop during a large batch', async (t) => {
  const mesh = { requestBudget: createHeapBudgets().requests, nodes: (done) => done([]) } as Pick<
    ServerDeps,
    'nodes' | 'requestBudget'
  > as ServerDeps;
  const calls = Array.from({ length: 5000 }, () => ({ method: 'info', read: () => ({}) }));
  for (const mode of ['sequential', 'parallel'] as const) {
    let turns = 0;
    let outcomes = 0;
    new MethodDispatcher(mesh).runAll(
      calls,
      mode,
      () => null,
      ({ length }) => {
        outcomes = length;
      },
    );
    for (; outcomes === 0; turns++) await new Promise(setImmediate);
    t.equal(outcomes, 5000);
    t.ok(turns >= 9);
  }
});

t.test('Server API: checks credentials and roles, and explains invalid requests', async (t) => {
  t.equal((await callHttp('/info', {}, {})).status, 401);
  t.equal((await callHttp('/info', {}, { 'x-api-key': 'guessed' })).status, 401);
  t.equal((await callHttp('/info', {}, { authorization: `apikey ${KEY}` })).status, 200);
  t.equal((await callHttp('/info', {}, { authorization: `Bearer shop:${KEY}` })).status, 200);
  const looking = { 'x-api-key': 'read-only key' };
  t.match((await callHttp('/info', {}, looking)).text, /"nodes"/);
  t.match((await callHttp('/publish', { channel: 'a', data: 1 }, looking)).text, /"code":103/);
  for (const [method, request, why] of [
    ['publish', 'nothing', /not JSON/],
    ['publish', [], /not a JSON object/],
    ['publish', { channel: 7, data: 1 }, /channel must be a string/],
    ['publish', { channel: 'a' }, /data or b64data is required/],
    ['broadcast', { channels: 'a', data: 1 }, /channels must be a list of strings/],
    ['subscribe', { user: 'x', channel: 'a', b64info: 'AAECA' }, /b64info/],
    ['disconnect', { user: '' }, /user or client is required/],
    ['disconnect', { user: 'x', disconnect: { code: 1 } }, /code must be an integer from 3000 to 4999/],
    ['disconnect', { user: 'x', disconnect: { code: 3500.5 } }, /code must be an integer from 3000 to 4999/],
    ['presence', { channel: 'x'.repeat(1025) }, /at most 1024 bytes/],
    ['channels', { pattern: 'a?' }, /the only supported wildcard is \*/],
    ['batch', { commands: 1 }, /commands must be a list/],
    ['batch', { commands: [{ info: {} }], ordered: true }, /only publish commands/],
    ['batch', { commands: [], ordered: 1 }, /ordered must be true or false/],
    ['batch', { commands: [{ publish: 1 }] }, /not a JSON object/],
    ['batch', { commands: [{}] }, /method not found/],
  ] as const) {
    t.match((await callHttp(`/${method}`, request)).text, why, `${method} ${JSON.stringify(request)}`);
  }
});

/** Creates a gRPC client from the service definition, as a backend would. */
function grpcClient() {
  const file = fileURLToPath(new URL('../../../proto/centrifugo-api.proto', import.meta.url));
  const { 'centrifugal.centrifugo.api.CentrifugoApi': service } = loadSync(file, { keepCase: true, longs: Number });
  const Api = grpc.makeGenericClientConstructor(service as grpc.ServiceDefinition, 'CentrifugoApi');
  const client = new Api(one.addresses.grpc, grpc.credentials.createInsecure());
  t.teardown(() => client.close());
  return (method: string, request: object, key = KEY): Promise<unknown> => {
    const metadata = new grpc.Metadata();
    metadata.set('authorization', `apikey ${key}`);
    return new Promise((resolve, reject) =>
      client[method](request, metadata, (error: Error | null, answer: unknown) =>
        error ? reject(error) : resolve(answer),
      ),
    );
  };
}

t.test('Server API: methods, batches and authorization work over gRPC', async (t) => {
  const callGrpc = grpcClient();
  const dan = connect(t, urlOf(two), { data: 'dan' });
  await next(dan, 'connected');
  const [publication, end] = [next(dan, 'publication'), next(dan, 'disconnected')];
  const json = (value: unknown) => Buffer.from(JSON.stringify(value));
  t.strictSame(await callGrpc('Subscribe', { user: 'dan', channel: 'stored.grpc' }), { result: {} });
  const tags = { a: 'b' };
  t.match(await callGrpc('Publish', { channel: 'stored.grpc', data: json({ a: 1 }), tags }), { result: { offset: 1 } });
  t.match(await publication, { channel: 'stored.grpc', data: { a: 1 }, tags });
  t.match(await callGrpc('History', { channel: 'stored.grpc', limit: 9 }), {
    result: { offset: 1, publications: [{ data: json({ a: 1 }), offset: 1, tags }] },
  });
  t.strictSame(await callGrpc('HistoryRemove', { channel: 'stored.grpc' }), { result: {} });
  const commands = [{ publish: { channel: 'a b', data: json(1) } }, { channels: { pattern: 'stored.g*' } }, {}];
  t.match(await callGrpc('Batch', { commands }), {
    replies: [
      { error: { code: 107, message: /white space/ } },
      { channels: { channels: { 'stored.grpc': { num_clients: 1 } } } },
      { error: { code: 104 } },
    ],
  });
  t.strictSame(await callGrpc('Disconnect', { user: 'dan', disconnect: { code: 4500, reason: 'sold' } }), {
    result: {},
  });
  t.strictSame(await end, { code: 4500, reason: 'sold' });
  t.match(await callGrpc('Publish', { channel: 'a', data: json(1) }, 'read-only key'), { error: { code: 103 } });
  await t.rejects(callGrpc('Info', {}, 'guessed'), { code: grpc.status.UNAUTHENTICATED });
});

const run = promisify(execFile);
const PYTHON = `
import sys
from cent import ApiError, Client
client = Client(sys.argv[1], api_key=sys.argv[2])
client.subscribe(user="ann", channel="py")
client.publish(channel="py", data={"from": "pycent"})
batch = client.new_batch()
replies = [batch.publish(channel="stored.py", data=data) for data in (1, 2)]
batch.send()
assert [reply.result().offset for reply in replies] == [1, 2]
assert [one.data for one in client.history(channel="stored.py", limit=9).publications] == [1, 2]
client.history_remove(channel="stored.py")
assert client.history(channel="stored.py", limit=9).publications == []
assert client.channels().channels["py"].num_clients == 1
assert len(client.info().nodes) == 2
try: client.publish(channel="a b", data=1)
except ApiError as error: assert error.code == 107
else: sys.exit("an invalid channel was accepted")
client.disconnect(user="ann")
print("done")
`;

t.test(
  'pycent: publishes and manages connections through the server API',
  { skip: missing('python3', '-c', 'import cent') },
  async (t) => {
    const ann = connect(t, urlOf(two), { data: 'ann' });
    await next(ann, 'connected');
    const [publication, end] = [next(ann, 'publication'), next(ann, 'disconnected')];
    t.equal((await run('python3', ['-c', PYTHON, url, KEY])).stdout, 'done\n');
    t.match(await publication, { channel: 'py', data: { from: 'pycent' } });
    t.match(await end, { code: 3503 });
  },
);
