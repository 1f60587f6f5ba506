/** Makes the same writes and reads through every interface of a real node, and compares the results and the visible fields. */
import { once } from 'node:events';
import { Centrifuge as ProtobufCentrifuge } from 'centrifuge/build/protobuf';
import { Redis } from 'ioredis';
import t from 'tap';
import { Leader } from '../../../../src/core/history/leader/leader.js';
import { createHandle } from '../../../../src/library/node-handle.js';
import { scripted } from '../../../adapters/centrifuge/servers.js';
import { APP, backend, listener } from '../../../adapters/pusher/harness.js';
import { lumeshClient } from '../../../api/grpc/lumesh-client.js';
import { centrifuge as centrifugeDriver, DRIVERS, Refused, SCRIPT } from '../../../conformance/interfaces/drivers.js';
import { startSubjects } from '../../../conformance/topology.js';
import { failure } from '../../../library/embedded.js';
import { Client, post } from '../../../node/cluster.js';
import { TOKEN_SECRET, tokenOf } from '../../../node/tokens.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { extendDeadlines } from '../../../support/long-timeouts.js';
import { until } from '../../../support/until.js';

t.after(extendDeadlines());

const [running] = await startSubjects(t, 1, {
  servers: [
    { port: 0, bind: '127.0.0.1', centrifuge: true },
    scripted(t, SCRIPT, { protocol: 'websocket' }),
    scripted(t, 'function on_publish() return { tags = { ["größe"] = "大" } } end'),
    listener({ ...APP, channelPrefix: 'log-' }),
  ],
  clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['log-*', 'map-*'], publish: ['log-*'] },
  storage: { directory: temporaryDirectory(t), bootstrap: 1 },
  history: [
    { channels: ['log-full'], durable: true, size: 1, whenFull: 'refuse' },
    { channels: ['log-jobs'], durable: true, forward: [{ to: 'archive' }] },
    { channels: ['log-*', 'archive'], durable: true },
    { channels: ['map-*'], map: { clients: ['set'], maxKeys: 1 } },
  ],
});
const node = createHandle(running, 1_000_000);
await until(async () => (await failure(node.publish('log-full', '0'))) === null);

const { addresses } = node;
const postJson = async (path, body) => JSON.parse(await post(running, path, body));
const refuse = (cause) => Promise.reject(new Refused('', { cause }));

/** The interfaces that docs/reference/interfaces.md does not list. These drivers only publish. */
const PUBLISHERS = {
  'gRPC stream': (t) => async (_, params) => {
    const client = lumeshClient(addresses.grpc);
    t.teardown(() => client.close());
    const stream = client.PublishStream();
    stream.end({ ...params, key: params.idempotencyKey, data: Buffer.from(params.data) });
    const [[reply]] = await Promise.all([once(stream, 'data'), once(stream, 'end')]);
    return reply.error ? refuse(reply.error) : reply;
  },
  'Version 1': () => async (_, params) => {
    const { E, r } = await postJson('/v1/mesh/publish', { c: params.channel, d: params.data });
    return E ? refuse(E) : r;
  },
  'Centrifugo API': () => async (_, params) => {
    const { error, result } = await postJson('/api/publish', params);
    return error ? refuse(error) : result;
  },
  Redis: (t) => (_, params) => {
    const redis = new Redis(`redis://${addresses.redis}`);
    t.teardown(() => redis.disconnect());
    return redis.publish(params.channel, params.data).catch(refuse);
  },
  Pusher: () => (_, params) =>
    backend({ addresses: { clients: [addresses.clients[3]] } })
      .trigger(params.channel.replace('log-', ''), 'event', params.data)
      .catch(refuse),
};

const READERS = { ...DRIVERS, Protobuf: (t) => centrifugeDriver(t, node, ProtobufCentrifuge) };

/** Each function returns the code of an error, and its `executed` field if the protocol has one. */
const ERROR_FIELDS = {
  HTTP: ({ code, executed }) => [code, executed],
  'WebSocket API': ({ error: { data } }) => [data.code, data.executed],
  Lua: ({ code, outcome }) => [code, outcome === 'refused' ? false : undefined],
  Library: ({ kind, executed }) => [kind, executed],
  WebSocket: ({ code, executed }) => [code, executed],
  gRPC: ({ metadata }) => ['code', 'executed'].map((name) => metadata.get(`lumesh-${name}`).map(JSON.parse)[0]),
  'gRPC stream': ({ code, executed }) => [code, executed],
  'Version 1': ({ c, executed }) => [c, executed],
  'centrifuge-js': ({ code }) => [code],
  'Centrifugo API': ({ code }) => [code],
  Redis: ({ message }) => [message.split(' ')[0]],
  Pusher: ({ status }) => [status],
};

const ALL = Object.keys(ERROR_FIELDS);
const NAMED = ['HTTP', 'WebSocket API', 'Lua', 'Library'];
const NUMERIC = ['gRPC', 'gRPC stream', 'Version 1'];
const WITH_MAPS = [...NAMED, 'WebSocket', 'gRPC'];
const WITH_OPTIONS = [...WITH_MAPS, 'gRPC stream'];
const FOREIGN_ERRORS = { 'centrifuge-js': [100], 'Centrifugo API': [100], Redis: ['ERR'], Pusher: [503] };

const each = (names, value) => Object.fromEntries(names.map((name) => [name, value]));
const stored = async (channel) => (await node.history(channel)).messages.length;

/** Calls the method through the named interfaces at once. Returns each result, or the fields of each error. */
async function callAll(t, names, method, paramsOf, read = ({ duplicate }) => (duplicate ? 'duplicate' : 'accepted')) {
  const outcomes = names.map(async (name) => {
    const call = PUBLISHERS[name]?.(t) ?? READERS[name](t, node).call;
    const outcome = await call(method, paramsOf(name)).then(
      (response) => read(response.result ?? response),
      (error) => (error instanceof Refused ? ERROR_FIELDS[name](error.cause) : Promise.reject(error)),
    );
    return [name, outcome];
  });
  return Object.fromEntries(await Promise.all(outcomes));
}

t.test('Results: every interface reports an accepted publish', async (t) => {
  t.strictSame(await callAll(t, ALL, 'publish', () => ({ channel: 'log-a', data: '1' })), each(ALL, 'accepted'));
  t.equal(await stored('log-a'), ALL.length);
});

t.test('Results: every interface with idempotency keys reports a duplicate', async (t) => {
  const message = (name) => ({ channel: 'log-b', data: '1', idempotencyKey: name });
  const value = (name) => ({ ...message(name), channel: 'map-a', key: 'k' });
  for (const kind of ['accepted', 'duplicate']) {
    t.strictSame(await callAll(t, WITH_OPTIONS, 'publish', message), each(WITH_OPTIONS, kind));
    t.strictSame(await callAll(t, WITH_MAPS, 'map.set', value), each(WITH_MAPS, kind));
  }
  t.equal(await stored('log-b'), WITH_OPTIONS.length);
});

t.test('Results: a conflict, a full channel and a full map are reported as not executed', async (t) => {
  await node.publish('log-c', '0');
  t.strictSame(await callAll(t, WITH_OPTIONS, 'publish', () => ({ channel: 'log-c', data: '1', ifPosition: '0' })), {
    ...each([...NAMED, 'WebSocket'], ['conflict', false]),
    ...each(['gRPC', 'gRPC stream'], [106, false]),
  });
  await node.consumers.pull('log-full', 'workers');
  t.strictSame(await callAll(t, ALL, 'publish', () => ({ channel: 'log-full', data: '1' })), {
    ...each([...NAMED, 'WebSocket'], ['channel_full', false]),
    ...each(NUMERIC, [104, false]),
    ...FOREIGN_ERRORS,
  });
  await node.map.set('map-b', 'k', '0');
  t.strictSame(await callAll(t, WITH_MAPS, 'map.set', () => ({ channel: 'map-b', key: 'other', data: '1' })), {
    ...each(NAMED, ['map_full', false]),
    WebSocket: ['limit_exceeded', false],
    gRPC: [107, false],
  });
});

t.test('Results: a write that times out and is stored later is never reported as not executed', async (t) => {
  const delayed = [];
  const { restore } = t.capture(Leader.prototype, 'append', function (...args) {
    delayed.push(() => this.append(...args));
  });
  const publishes = callAll(t, ALL, 'publish', () => ({ channel: 'log-late', data: '1' }));
  const writes = callAll(t, WITH_MAPS, 'map.set', () => ({ channel: 'map-late', key: 'k', data: '1' }));
  await until(() => delayed.length === ALL.length + WITH_MAPS.length);
  running.mesh.parts.history.producer.expire(Number.POSITIVE_INFINITY);
  t.strictSame(await publishes, {
    ...each(NAMED, ['overloaded', undefined]),
    ...each(NUMERIC, [104, undefined]),
    WebSocket: ['unavailable', undefined],
    ...FOREIGN_ERRORS,
  });
  t.strictSame(await writes, {
    ...each(NAMED, ['not_ready', undefined]),
    WebSocket: ['unavailable', undefined],
    gRPC: [104, undefined],
  });
  restore();
  for (const append of delayed) append();
  await until(async () => (await stored('log-late')) === ALL.length);
});

t.test('Visible fields: backends see why a job failed, and clients see only its sender and tags', async (t) => {
  const pool = { channel: 'log-jobs', consumer: 'workers' };
  const { channel } = pool;
  const open = async (index, path) => {
    const client = await Client.open(addresses.clients[index], path);
    t.teardown(() => client.close());
    return client;
  };
  const centrifuge = await open(2, '/connection/websocket');
  const { connect } = await centrifuge.request({ id: 1, connect: { token: await tokenOf('zoë') } });
  await centrifuge.request({ id: 2, publish: { channel, data: 'payload' } });
  const [sender, tags] = [{ user: 'zoë', client: connect.client }, { größe: '大' }];
  const [job] = (await postJson('/v2/consumers.pull', { ...pool, maxAttempts: 1 })).messages;
  await postJson('/v2/consumers.release', { ...pool, leases: [job.lease], error: 'secret' });
  await postJson('/v2/consumers.pull', { ...pool, maxAttempts: 1 });
  await until(async () => (await stored('log-jobs:dead')) === 1 && (await stored('archive')) === 1);

  /** Subscribes after the job's position, and collects the text that each protocol delivers. */
  const follow = async () => {
    const texts = each(['WebSocket API', 'WebSocket', 'SSE', 'centrifuge-js', 'Protobuf'], '');
    for (const name in texts)
      await READERS[name](t, node).subscribe(channel, { since: job.position }, (text) => (texts[name] += text));
    return texts;
  };
  const live = await follow();
  const redis = new Redis(`redis://${addresses.redis}`);
  t.teardown(() => redis.disconnect());
  await redis.psubscribe('log-j*');
  const matched = once(redis, 'pmessage');
  await centrifuge.request({ id: 3, subscribe: { channel } });
  const pusher = await open(3, `/app/${APP.key}?protocol=7`);
  await pusher.text();
  await pusher.request({ event: 'pusher:subscribe', data: { channel: 'jobs' } });
  await postJson('/v2/consumers.retry', pool);
  const expectRetry = async (texts) => {
    await until(() => Object.values<string>(texts).every((text) => /payload|"offset":2/.test(text)));
    const showing = (text: RegExp) => Object.keys(texts).filter((name) => text.test(texts[name]));
    t.strictSame(showing(/secret|workers/), ['WebSocket API']);
    t.strictSame(showing(/zoë/), ['WebSocket API', 'centrifuge-js', 'Protobuf']);
  };
  await expectRetry(live);
  await expectRetry(await follow());
  t.strictSame(await matched, ['log-j*', channel, '"payload"']);
  t.strictSame(JSON.parse(await centrifuge.text()).push.pub, { data: 'payload', info: sender, tags, offset: 2 });
  t.strictSame(JSON.parse(await pusher.text()), { event: 'message', channel: 'jobs', data: '"payload"' });

  const metadataOf = ({ messages, publications }) => {
    const { info, sender = info, tags, source, deadLetter, retryOf } = (messages ?? publications).at(-1);
    // Protobuf decodes an absent field as null or as an empty buffer.
    const omitAbsent = (_, value) => (value === null || value?.data?.length === 0 ? undefined : value);
    return JSON.parse(JSON.stringify({ sender, tags, source, deadLetter, retryOf }, omitAbsent));
  };
  const read = (names, channel) => callAll(t, names, 'history', () => ({ channel }), metadataOf);
  const [backends, clients] = [
    [...NAMED, 'gRPC'],
    ['WebSocket', 'centrifuge-js', 'Protobuf'],
  ];
  const source = { channel, position: job.position };
  const failed = { ...pool, ...source, attempts: 1, error: 'secret' };
  t.strictSame(await read(backends, channel), each(backends, { sender, retryOf: failed }));
  t.strictSame(await read(backends, 'log-jobs:dead'), each(backends, { sender, deadLetter: failed }));
  t.strictSame(await read(backends, 'archive'), each(backends, { sender, source }));
  for (const name of [channel, 'log-jobs:dead'])
    t.strictSame(await read(clients, name), each(clients, { sender, tags }));
  t.strictSame(metadataOf((await postJson('/api/history', { channel: 'archive', limit: 1 })).result), { sender, tags });
});
