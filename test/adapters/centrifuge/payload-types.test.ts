/** The JSON type with which centrifuge-js receives the `data` of API version 2. */
import t from 'tap';
import { publish, send } from '../../../src/cli/remote/api-commands.js';
import { Client, post, startMesh } from '../../node/cluster.js';
import { extendDeadlines } from '../../support/long-timeouts.js';
import { until } from '../../support/until.js';
import { MapCopy } from './map-copy.js';
import { connect, subscribe, urlOf } from './servers.js';

t.after(extendDeadlines());

const nodes = await startMesh(2, {
  servers: [{ port: 0, bind: '127.0.0.1', centrifuge: true }],
  history: [{ channels: ['room', 'source'] }, { channels: ['board', 'values'], map: {} }],
});
t.teardown(() => Promise.all(nodes.map((node) => node.close())));
const [sender, receiver] = nodes;

const SERIALIZED = ['{"a":1}', '[1]', '\n [1]', '"quoted"', '[not JSON'];
const CASES: [params: { data: unknown; asString?: boolean }, received: unknown][] = [
  ...['1234567890123456789', '42', ' -1.5e3\n', 'null', 'true', 'false', '007', 'Hello', ...SERIALIZED].map((data) => [
    { data },
    data,
  ]),
  [{ data: 42 }, 42],
  [{ data: true }, true],
  [{ data: '42', asString: false }, 42],
  [{ data: { a: 1 } }, { a: 1 }],
  [{ data: '[1]', asString: false }, [1]],
  [{ data: '"quoted"', asString: false }, 'quoted'],
  [{ data: 'Hello', asString: false }, 'Hello'],
  [{ data: '{"a":1}', asString: true }, '{"a":1}'],
];
const EXPECTED = CASES.map(([, received]) => received);
const textOf = (data: unknown): string => (typeof data === 'string' ? data : JSON.stringify(data));
const call = async (method: string, params: object) => JSON.parse(await post(sender, `/v2/${method}`, params));

t.test('Payload types: a publish keeps a string live, as a delta and in the history', async (t) => {
  const client = connect(t, urlOf(receiver));
  const [subscription, live] = await subscribe(client, 'room');
  const [, deltas] = await subscribe(connect(t, urlOf(receiver)), 'room', { delta: 'fossil' });
  const plain = await Client.open(receiver.addresses.clients[0]);
  await plain.request({ op: 'subscribe', channel: 'room' });
  for (const [params] of CASES) {
    await post(sender, '/v2/publish', { channel: 'room', ...params });
    t.equal(await plain.text(), textOf(params.data), 'other protocols receive the text');
  }
  await until(() => live.length === CASES.length && deltas.length === CASES.length);
  t.strictSame(live, EXPECTED);
  t.strictSame(deltas, EXPECTED);
  const { publications } = await subscription.history({ limit: 100 });
  t.strictSame(
    publications.map(({ data }) => data),
    EXPECTED,
  );
});

t.test('Payload types: a broadcast, a batch and the WebSocket API keep a string without history', async (t) => {
  const [, received] = await subscribe(connect(t, urlOf(receiver)), 'news');
  await post(sender, '/v2/broadcast', { channels: ['news'], data: '[1]' });
  await post(sender, '/v2/batch', { publishes: ['[2]', 3].map((data) => ({ channel: 'news', data })) });
  const api = await Client.open(sender.addresses.api, '/ws/v2');
  for (const data of ['4', '[5]', '{}'])
    await api.request({ jsonrpc: '2.0', method: 'publish', params: { channel: 'news', data }, id: 1 });
  await call('routes.test', { channel: 'news', data: '[6]' });
  await until(() => received.length === 7);
  t.strictSame(received, ['[1]', '[2]', 3, '4', '[5]', '{}', '[6]']);
});

t.test('Payload types: a map keeps a string in its state and in a change', async (t) => {
  const set = (key: string, params: object) => post(sender, '/v2/map.set', { channel: 'board', key, ...params });
  await set('id', { data: '1234567890123456789' });
  await set('count', { data: 42 });
  const copy = await MapCopy.open(connect(t, urlOf(receiver)), 'board');
  await set('note', { data: '[1]' });
  t.strictSame(await copy.with('note'), { id: '1234567890123456789', count: 42, note: '[1]' });
});

t.test('Payload types: a direct message keeps a string, from the same node and from another', async (t) => {
  const client = connect(t, urlOf(receiver));
  const received: unknown[] = [];
  client.on('message', ({ data }) => received.push(data));
  const { client: id } = await new Promise<{ client: string }>((resolve) => client.once('connected', resolve));
  for (const node of nodes)
    for (const [params] of CASES) await post(node, '/v2/connections.send', { client: id, ...params });
  await until(() => received.length === 2 * CASES.length);
  t.strictSame(received, [...EXPECTED, ...EXPECTED]);
});

t.test('Payload types: lumesh send passes text without a type', async (t) => {
  const client = connect(t, urlOf(receiver));
  const received = new Promise((resolve) => client.once('message', ({ data }) => resolve(data)));
  const { client: id } = await new Promise<{ client: string }>((resolve) => client.once('connected', resolve));
  await send({ api: `http://${sender.addresses.api}` }, id, '[2]', () => {});
  t.strictSame(await received, [2]);
});

t.test('Payload types: a read returns what is needed to publish a value again', async (t) => {
  const api = await Client.open(sender.addresses.api, '/ws/v2');
  await api.request({ jsonrpc: '2.0', method: 'subscribe', params: { channels: ['source'] }, id: 1 });
  const events = [];
  for (const [i, [params]] of CASES.entries()) {
    await call('publish', { channel: 'source', ...params });
    await call('map.set', { channel: 'values', key: `${i}`, ...params });
    events.push(JSON.parse(await api.text()).params);
  }
  const reads = {
    events,
    history: (await call('history', { channel: 'source' })).messages,
    map: (await call('map.get', { channel: 'values' })).entries,
  };
  for (const [channel, items] of Object.entries(reads)) {
    const [, received] = await subscribe(connect(t, urlOf(receiver)), channel);
    await call('batch', { publishes: items.map(({ data, asString }) => ({ channel, data, asString })) });
    await until(() => received.length === CASES.length);
    t.strictSame(received, EXPECTED, channel);
  }
  t.hasStrict(events[EXPECTED.indexOf('Hello')], { asString: true }, 'plain text is a string too');

  const { r } = await (await fetch(`http://${sender.addresses.api}/v1/channels/source/history?limit=1`)).json();
  t.strictSame(Object.keys(r.messages[0]), ['t', 'd', 'position'], 'version 1 has no such field');
});

t.test('Payload types: version 1 and lumesh publish pass text without a type', async (t) => {
  const [, received] = await subscribe(connect(t, urlOf(receiver)), 'untyped');
  await post(sender, '/v1/publish', { channel: 'untyped', data: '[1]' });
  await publish({ api: `http://${sender.addresses.api}` }, 'untyped', '[2]', () => {});
  await until(() => received.length === 2);
  t.strictSame(received, [[1], [2]]);
});
