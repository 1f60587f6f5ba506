/** Centrifugo's server API on a mesh of two: asked of one node, about clients of the other. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import t from 'tap';
import type { ServerDeps } from '../../../src/adapters/centrifuge/server-api/deps.js';
import { MethodDispatcher } from '../../../src/adapters/centrifuge/server-api/dispatcher.js';
import { goBuild } from '../../go.js';
import { missing } from '../../missing.js';
import { startMesh } from '../../node/cluster.js';
import { until } from '../../until.js';
import { connect, next, scripted, subscribe, urlOf } from './servers.js';

const LUA = `
function on_connect(client_id, request) return { user = request.data and mix.json_decode(request.data) } end
function on_subscribe(request) return {} end
`;
const KEY = 'the key of a back end';
const users = [
  { username: 'shop', password: KEY, roles: ['read' as const, 'write' as const] },
  { username: 'monitor', password: 'only looks', roles: ['read' as const] },
];
const history = [{ channels: ['kept.*'], size: 10 }];
const [one, two] = await startMesh(2, { servers: [scripted(t, LUA)], access: { users }, history });
t.teardown(() => Promise.all([one.close(), two.close()]));

const url = `http://${one.addresses.api}/api`;

async function ask(path: string, body: unknown, headers: Record<string, string> = { 'x-api-key': KEY }) {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const response = await fetch(`${url}${path}`, { method: 'POST', body: text, headers });
  return { status: response.status, text: await response.text() };
}

/** What a method answers. */
const call = async (method: string, request: unknown) => JSON.parse((await ask(`/${method}`, request)).text);
const nothing = { result: {} };

t.test('publish and broadcast, as they were written', async (t) => {
  const [, got] = await subscribe(connect(t, urlOf(two), { data: 'ann' }), 'news');
  t.same(await call('publish', { channel: 'news', data: { a: 1 } }), nothing);
  t.same((await ask('/publish', '{"data":{"n":12345678901234567890},"channel":"news"}')).text, '{"result":{}}');
  t.same(await call('publish', { channel: 'news', b64data: 'AAEC' }), nothing);
  t.same(await call('publish', { channel: 'news', b64data: btoa('{"b":2}') }), nothing);
  t.match(await call('publish', { channel: 'news', b64data: 'AAECA' }), { error: { code: 107 } }, 'no whole bytes');
  const many = Array.from({ length: 1200 }, (_, i) => `nobody:${i}`);
  t.equal((await call('broadcast', { channels: many, data: 1 })).result.responses.length, many.length);
  t.match(await call('broadcast', { channels: ['news', 'a b', 'kept.1'], data: 'all', idempotency_key: 'k' }), {
    result: {
      responses: [
        { result: {} },
        { error: { code: 107, message: /white space/ } },
        { result: { offset: 1, epoch: String } },
      ],
    },
  });
  await until(() => got.length === 5);
  t.same(got, [{ a: 1 }, { n: Number('12345678901234567890') }, 'AAEC', { b: 2 }, 'all']);
});

t.test('what was kept', async (t) => {
  for (const data of [1, 2, 3]) await call('publish', { channel: 'kept.2', data });
  const all = await call('history', { channel: 'kept.2', limit: -1 });
  t.match(all.result, { offset: 3, publications: [{ data: 1, offset: 1 }, { data: 2 }, { data: 3 }] });
  const { epoch } = all.result;
  const rest = await call('history', { channel: 'kept.2', limit: 1, since: { offset: 1, epoch } });
  t.match(rest.result.publications, [{ data: 2, offset: 2 }]);
  t.same((await call('history', { channel: 'kept.2' })).result, { publications: [], offset: 3, epoch });
  t.match(await call('history', { channel: 'kept.2', limit: 1, since: { offset: 9, epoch } }), {
    error: { code: 112 },
  });
  t.match(await call('history', { channel: 'news', limit: 1 }), { error: { code: 108 } });
  const page = async (question: object) => {
    const { result } = await call('history', { channel: 'kept.2', limit: 2, ...question });
    return result.publications.map(({ data }: { data: number }) => data);
  };
  t.same(await page({ reverse: true, since: { offset: 2, epoch } }), [1], 'no more before it');
  t.same(await page({ reverse: true, since: { offset: 1, epoch } }), []);
  // Ten are kept, and a hundred for a moment: from here on some are gone.
  for (let data = 4; data <= 112; data++) await call('publish', { channel: 'kept.2', data });
  t.same(await page({}), [103, 104], 'from the oldest on');
  t.same(await page({ since: { offset: 104, epoch } }), [105, 106]);
  t.same(await page({ since: { offset: 1, epoch } }), [103, 104], 'what is gone is passed over');
  t.same(await page({ since: { offset: 106, epoch: '' } }), [107, 108]);
  t.same(await page({ reverse: true }), [112, 111]);
  t.same(await page({ reverse: true, since: { offset: 111, epoch } }), [110, 109]);
  const [, got] = await subscribe(connect(t, urlOf(two), { data: 'ann' }), 'kept.2');
  t.same(await call('publish', { channel: 'kept.2', data: 'typing', skip_history: true }), nothing);
  t.match(await call('publish', { channel: 'kept.2', data: 113 }), { result: { offset: 113 } });
  await until(() => got.length === 2);
  t.same(
    [got, await page({ reverse: true })],
    [
      ['typing', 113],
      [113, 112],
    ],
  );
  const twice = { channel: 'kept.2', data: 4, idempotency_key: 'once' };
  t.same(await call('publish', twice), await call('publish', twice));
});

t.test('what was kept is removed, on all nodes; live messages and offsets go on', async (t) => {
  const [, got] = await subscribe(connect(t, urlOf(two), { data: 'ann' }), 'kept.3');
  for (const data of [1, 2]) await call('publish', { channel: 'kept.3', data });
  const { epoch } = (await call('history', { channel: 'kept.3' })).result;
  t.same(await call('history_remove', { channel: 'kept.3' }), nothing);
  t.same((await call('history', { channel: 'kept.3', limit: -1 })).result, { publications: [], offset: 2, epoch });
  const comesBack = async (offset: number) => {
    const client = connect(t, urlOf(two), { data: 'ann' });
    const subscription = client.newSubscription('kept.3', { since: { offset, epoch } });
    const subscribed = next<{ wasRecovering: boolean; recovered: boolean }>(subscription, 'subscribed');
    subscription.subscribe();
    const { wasRecovering, recovered } = await subscribed;
    return [wasRecovering, recovered];
  };
  t.same(
    [await comesBack(1), await comesBack(2)],
    [
      [true, false],
      [true, true],
    ],
  );
  t.same(await call('publish', { channel: 'kept.3', data: 3 }), { result: { offset: 3, epoch } });
  await until(() => got.length === 3);
  t.same(got, [1, 2, 3]);
  t.match(await call('history_remove', { channel: 'news' }), { error: { code: 108 } });
  t.match(await call('history_remove', { channel: 'a b' }), { error: { code: 107 } });
});

t.test('every connection of a user, on whichever node', async (t) => {
  const [phone, tablet, other] = [one, two, two].map((node, i) =>
    connect(t, urlOf(node), { data: i < 2 ? 'bea' : 'cy' }),
  );
  const ids = await Promise.all([phone, tablet, other].map((client) => next<{ client: string }>(client, 'connected')));
  const told = (name: string) => Promise.all([phone, tablet].map((client) => next(client, name)));
  other.on('subscribed', () => t.fail('of another user'));

  const subscribed = told('subscribed');
  t.same(await call('subscribe', { user: 'bea', channel: 'hers', data: { hi: 1 } }), nothing);
  t.match(await subscribed, [{ channel: 'hers', data: { hi: 1 } }, { channel: 'hers' }]);
  const publications = told('publication');
  await call('publish', { channel: 'hers', data: 'x' });
  t.match(await publications, [{ data: 'x' }, { data: 'x' }]);
  t.match(await call('channels', { pattern: 'her*' }), { result: { channels: { hers: { num_clients: 2 } } } });
  const unsubscribed = told('unsubscribed');
  t.same(await call('unsubscribe', { user: 'bea', channel: 'hers' }), nothing);
  await unsubscribed;

  t.same(await call('refresh', { user: 'bea', expire_at: Math.floor(Date.now() / 1000) + 1000 }), nothing);
  const gone = next(tablet, 'disconnected');
  const disconnect = { code: 4501, reason: 'sold' };
  t.same(await call('disconnect', { user: 'bea', whitelist: [ids[0].client], disconnect }), nothing);
  t.same(await gone, disconnect);
  t.equal(phone.state, 'connected');
  const last = next(phone, 'disconnected');
  t.same(await call('disconnect', { user: 'bea', client: ids[0].client }), nothing);
  t.match(await last, { code: 3503 });
  t.equal(other.state, 'connected');

  const nobody = connect(t, urlOf(two));
  const { client } = await next<{ client: string }>(nobody, 'connected');
  const ended = next(nobody, 'disconnected');
  t.same(await call('disconnect', { client }), nothing, 'who has no user has an id');
  await ended;
});

t.test('several at once: a batch, and the lines of older clients', async (t) => {
  const commands = [{ publish: { channel: 'x', data: 1 } }, { dance: {} }, { info: {} }];
  const { replies } = JSON.parse((await ask('/batch', { commands })).text);
  t.match(replies, [{ publish: {} }, { error: { code: 104 } }, { info: { nodes: { length: 2 } } }]);
  t.same(JSON.parse((await ask('/batch', { commands, parallel: true })).text).replies.length, 3);
  const lines = ['{"method":"publish","params":{"channel":"x","data":{}}}', '{"method":"nothing"}'].join('\n');
  t.equal((await ask('', lines)).text, '{"result":{}}\n{"error":{"code":104,"message":"method not found"}}');
  t.same(await call('rpc', { method: 'a' }), { error: { code: 104, message: 'method not found' } });
});

t.test('many at once leave others their turn', async (t) => {
  const mesh = { nodes: (done) => done([]) } as Pick<ServerDeps, 'nodes'> as ServerDeps;
  const calls = Array.from({ length: 5000 }, () => ({ method: 'info', read: () => ({}) }));
  for (const parallel of [false, true]) {
    let turns = 0;
    let outcomes = 0;
    new MethodDispatcher(mesh).runAll(
      calls,
      parallel,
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

t.test('who may, and what is wrong with a request', async (t) => {
  t.equal((await ask('/info', {}, {})).status, 401);
  t.equal((await ask('/info', {}, { 'x-api-key': 'guessed' })).status, 401);
  t.equal((await ask('/info', {}, { authorization: `apikey ${KEY}` })).status, 200);
  t.equal((await ask('/info', {}, { authorization: `Bearer shop:${KEY}` })).status, 200);
  const looking = { 'x-api-key': 'only looks' };
  t.match((await ask('/info', {}, looking)).text, /"nodes"/);
  t.match((await ask('/publish', { channel: 'a', data: 1 }, looking)).text, /"code":103/);
  for (const [method, request, why] of [
    ['publish', 'nothing', /not JSON/],
    ['publish', [], /not a JSON object/],
    ['publish', { channel: 7, data: 1 }, /channel must be a string/],
    ['publish', { channel: 'a' }, /data is needed/],
    ['broadcast', { channels: 'a', data: 1 }, /channels must be a list of strings/],
    ['subscribe', { user: 'x', channel: 'a', b64info: 'AAECA' }, /b64info/],
    ['disconnect', { user: '' }, /user or client is needed/],
    ['disconnect', { user: 'x', disconnect: { code: 1 } }, /code from 3000 to 4999/],
    ['disconnect', { user: 'x', disconnect: { code: 3500.5 } }, /code from 3000 to 4999/],
    ['presence', { channel: 'x'.repeat(1025) }, /at most 1024 bytes/],
    ['channels', { pattern: 'a?' }, /only \* stands for others/],
    ['batch', { commands: 1 }, /commands must be a list/],
    ['batch', { commands: [{}] }, /method not found/],
  ] as const) {
    t.match((await ask(`/${method}`, request)).text, why, `${method} ${JSON.stringify(request)}`);
  }
});

/** A client as a back end makes it from Centrifugo's definition; ours has what is served of it. */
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

t.test('the same over gRPC', async (t) => {
  const ask = grpcClient();
  const dan = connect(t, urlOf(two), { data: 'dan' });
  await next(dan, 'connected');
  const [publication, end] = [next(dan, 'publication'), next(dan, 'disconnected')];
  const json = (value: unknown) => Buffer.from(JSON.stringify(value));
  t.same(await ask('Subscribe', { user: 'dan', channel: 'kept.grpc' }), { result: {} });
  const tags = { a: 'b' };
  t.match(await ask('Publish', { channel: 'kept.grpc', data: json({ a: 1 }), tags }), { result: { offset: 1 } });
  t.match(await publication, { channel: 'kept.grpc', data: { a: 1 }, tags });
  t.match(await ask('History', { channel: 'kept.grpc', limit: 9 }), {
    result: { offset: 1, publications: [{ data: json({ a: 1 }), offset: 1, tags }] },
  });
  t.same(await ask('HistoryRemove', { channel: 'kept.grpc' }), { result: {} });
  const commands = [{ publish: { channel: 'a b', data: json(1) } }, { channels: { pattern: 'kept.g*' } }, {}];
  t.match(await ask('Batch', { commands }), {
    replies: [
      { error: { code: 107, message: /white space/ } },
      { channels: { channels: { 'kept.grpc': { num_clients: 1 } } } },
      { error: { code: 104 } },
    ],
  });
  t.same(await ask('Disconnect', { user: 'dan', disconnect: { code: 4500, reason: 'sold' } }), { result: {} });
  t.same(await end, { code: 4500, reason: 'sold' });
  t.match(await ask('Publish', { channel: 'a', data: json(1) }, 'only looks'), { error: { code: 103 } });
  await t.rejects(ask('Info', {}, 'guessed'), { code: grpc.status.UNAUTHENTICATED });
});

const run = promisify(execFile);
const PYTHON = `
import sys
from cent import *
client = Client(sys.argv[1], sys.argv[2])
client.subscribe(SubscribeRequest(user="ann", channel="py"))
client.publish(PublishRequest(channel="py", data={"from": "pycent"}))
replies = client.batch(BatchRequest(requests=[PublishRequest(channel="kept.py", data=1), PublishRequest(channel="kept.py", data=2)])).replies
assert [reply.offset for reply in replies] == [1, 2]
assert [one.data for one in client.history(HistoryRequest(channel="kept.py", limit=9)).publications] == [1, 2]
client.history_remove(HistoryRemoveRequest(channel="kept.py"))
assert client.history(HistoryRequest(channel="kept.py", limit=9)).publications == []
assert client.channels(ChannelsRequest()).channels["py"].num_clients == 1
assert len(client.info(InfoRequest()).nodes) == 2
try: client.publish(PublishRequest(channel="a b", data=1))
except CentApiResponseError as error: assert error.code == 107
client.disconnect(DisconnectRequest(user="ann"))
print("done")
`;

t.test('pycent, unchanged', { skip: missing('python3', '-c', 'import cent') }, async (t) => {
  const ann = connect(t, urlOf(two), { data: 'ann' });
  await next(ann, 'connected');
  const [publication, end] = [next(ann, 'publication'), next(ann, 'disconnected')];
  t.equal((await run('python3', ['-c', PYTHON, url, KEY])).stdout, 'done\n');
  t.match(await publication, { channel: 'py', data: { from: 'pycent' } });
  t.match(await end, { code: 3503 });
});

t.test('gocent, unchanged', { skip: missing('go', 'version') }, async (t) => {
  const program = join(t.testdir(), 'gocent');
  const [build, ...how] = goBuild(fileURLToPath(new URL('go', import.meta.url)), '.', program);
  await run(build, how);
  const ann = connect(t, urlOf(two), { data: 'ann' });
  await next(ann, 'connected');
  const [publication, end] = [next(ann, 'publication'), next(ann, 'unsubscribed')];
  t.equal((await run(program, [url, KEY])).stdout, '[true,107,true,2]\n');
  t.match(await publication, { channel: 'go', data: { from: 'gocent' } });
  await end;
});
