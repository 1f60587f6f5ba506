/** Tests history and recovery through every protocol on a cluster of three nodes. */
import t from 'tap';
import { channel, history } from '../../../src/cli/remote/api-commands.js';
import { subscribe } from '../../../src/cli/remote/subscribe.js';
import { lumeshClient, subscribe as subscribeByGrpc } from '../../api/grpc/lumesh-client.js';
import { Client, post, startMesh } from '../../node/cluster.js';
import { until } from '../../support/until.js';

const nodes = await startMesh(3, { history: [{ channels: ['room.*'], size: 50 }] });
t.teardown(() => Promise.all(nodes.map((node) => node.close())));

t.test('History: a client of the default script reconnects to another node and recovers all messages', async (t) => {
  const first = await Client.open(nodes[0].addresses.clients[0]);
  const publisher = await Client.open(nodes[2].addresses.clients[0]);
  const publishText = (data: string, key?: string) =>
    publisher.request({ op: 'publish', channel: 'room.1', data, key });

  const subscribeReply = await first.request({ op: 'subscribe', channel: 'room.1', positions: true, id: 1 });
  t.match(subscribeReply, { op: 'subscribe', success: true, position: /:0$/, id: 1 });
  const { position } = await publishText('one');
  t.strictSame(JSON.parse(await first.text()), { op: 'message', channel: 'room.1', data: 'one', position });
  first.close();
  await publishText('two');
  const three = await publishText('three', 'k');
  t.strictSame(
    await publishText('three', 'k'),
    { op: 'publish', success: 0, fail: 0, position: three.position, duplicate: true },
    'a repeated key is not delivered again',
  );

  const second = await Client.open(nodes[1].addresses.clients[0]);
  second.send({ op: 'subscribe', channel: 'room.1', since: position });
  t.strictSame(
    [await second.text(), await second.text()],
    ['two', 'three'],
    'payloads are unchanged when positions are not requested',
  );
  t.match(JSON.parse(await second.text()), { success: true, recovered: true, position: three.position });
  await publishText('four');
  t.equal(await second.text(), 'four');
  const again = await second.request({ op: 'subscribe', channel: 'room.1', since: position });
  t.match(again, { recovered: false, reason: 'subscribed' });
  second.send({ op: 'subscribe', channel: 'room.1', since: three.position, positions: true });
  t.match(
    JSON.parse(await second.text()),
    { op: 'message', data: 'four' },
    'changing the message format restarts the subscription',
  );
  t.match(JSON.parse(await second.text()), { recovered: true });

  const old = await publishTexts('room.old', 'forgotten');
  await publishTexts('room.old', ...Array.from({ length: 101 }, (_, i) => `${i}`));
  for (const [channel, since, reason] of [
    ['plain', position, 'no_history'],
    ['room.2', position, 'unknown_epoch'],
    ['room.1', String(position).replace(/:.*/, ':999'), 'future'],
    ['room.old', old, 'too_old'],
  ] as const) {
    const other = await Client.open(nodes[1].addresses.clients[0]);
    const answer = await other.request({ op: 'subscribe', channel, since });
    t.match(answer, { success: true, recovered: false, reason }, JSON.stringify(answer));
    other.close();
  }
});

t.test('History: switching positions on and off on a high fan-out channel delivers each message once', async (t) => {
  const open = () => Client.open(nodes[0].addresses.clients[0]);
  const publisher = await open();
  const clients = await Promise.all(Array.from({ length: 9 }, open));
  for (const client of clients) await client.request({ op: 'subscribe', channel: 'wide' });
  const publishText = (data: string) => publisher.request({ op: 'publish', channel: 'wide', data });

  const [one] = clients;
  await one.request({ op: 'subscribe', channel: 'wide', positions: true });
  t.match(await publishText('a'), { success: 9, fail: 0 });
  t.strictSame(JSON.parse(await one.text()), { op: 'message', channel: 'wide', data: 'a' });
  await one.request({ op: 'subscribe', channel: 'wide' });
  t.match(await publishText('b'), { success: 9, fail: 0 });
  t.equal(await one.text(), 'b');
  await one.request({ op: 'unsubscribe', channel: 'wide' });
  t.match(await publishText('c'), { success: 8, fail: 0 });
  t.strictSame(await one.request({ op: 'ping' }), { op: 'pong' }, 'nothing arrives after unsubscribing');
});

t.test('History: a negative since replays the most recent retained messages', async (t) => {
  const last = await publishTexts('room.long', ...Array.from({ length: 60 }, (_, i) => `${i + 1}`));
  const begin = async (channel: string, since: string) => {
    const client = await Client.open(nodes[1].addresses.clients[0]);
    client.send({ op: 'subscribe', channel, since });
    const got: string[] = [];
    for (;;) {
      const text = await client.text();
      if (text.startsWith('{')) return { client, got, answer: JSON.parse(text) };
      got.push(text);
    }
  };
  const few = await begin('room.long', '-3');
  t.strictSame(few.got, ['58', '59', '60']);
  t.match(few.answer, { success: true, recovered: true, position: last });
  await publishTexts('room.long', '61');
  t.equal(await few.client.text(), '61', 'live messages follow the replay');
  const most = await begin('room.long', '-1000');
  t.strictSame([most.got.length, most.got[0], most.answer.recovered], [50, '12', true]);
  const none = await begin('room.new', '-3');
  t.match([none.got, none.answer], [[], { recovered: true, position: /:0$/ }]);
  const answer = await fetch(`http://${nodes[2].addresses.api}/v1/channels/room.long/history?since=-2`);
  t.match(await answer.json(), { r: { recovered: true, messages: [{ d: '60' }, { d: '61' }] } });
});

/** Publishes messages over HTTP and returns the position of the last one. */
async function publishTexts(channel: string, ...texts: string[]): Promise<string> {
  let position = '';
  for (const d of texts) {
    const { r } = JSON.parse(await post(nodes[0], '/v1/mesh/publish', { c: channel, d }));
    position = `${r.ep}:${r.o}`;
  }
  return position;
}

t.test('History: the WebSocket API replays missed messages per channel before the subscribe response', async (t) => {
  const first = await publishTexts('room.a', 'a1');
  const last = await publishTexts('room.a', 'a2', 'a3');
  await publishTexts('room.b', 'b1');
  const client = await Client.open(nodes[1].addresses.api, '/ws/v1');
  const call = (p: object) => client.send({ m: 'mesh.subscribe', p, i: 1 });
  call({ c: ['room.a', 'room.b', 'plain'], since: { 'room.a': first, plain: first } });
  const event = (d: string, position = /:/ as RegExp | string) => ({
    e: 'mesh.subscribe',
    p: { c: 'room.a', t: 'text', d, position },
  });
  t.match(JSON.parse(await client.text()), event('a2'));
  t.match(JSON.parse(await client.text()), event('a3', last));
  const { r } = JSON.parse(await client.text());
  t.match(r, {
    s: true,
    history: {
      'room.a': { position: last, recovered: true },
      'room.b': { position: /:1$/ },
      plain: { position: null, recovered: false, reason: 'no_history' },
    },
  });
  t.notOk('recovered' in r.history['room.b'], 'recovered is present only for channels in since');
  for (const [since, problem] of [
    [{ 'room.a': 'x' }, /invalid position in since for "room.a": a position must be/],
    [{ other: first }, /since contains "other", which is not a channel of this request/],
    [first, /since must be an object that maps channels to positions/],
  ] as const) {
    call({ c: ['room.a'], since });
    t.match(JSON.parse(await client.text()).E, { c: 101, m: problem });
  }
  client.send({ m: 'history', p: { c: 'room.a', since: first, limit: 1 }, i: 2 });
  t.match(JSON.parse(await client.text()), { r: { recovered: true, messages: [{ d: 'a2' }] }, i: 2 });
  client.close();
});

t.test('History: the HTTP API reads retained messages', async (t) => {
  const first = await publishTexts('room/c', 'plain');
  t.equal(first, 'undefined:undefined', 'a channel without history has no position');
  const position = await publishTexts('room.c', 'c1', 'c2', 'c3');
  const read = async (channel: string, query = '') => {
    const response = await fetch(
      `http://${nodes[2].addresses.api}/v1/channels/${encodeURIComponent(channel)}/history${query}`,
    );
    return [response.status, await response.json()];
  };
  const messages = [{ t: 'text', d: 'c3', position }, { d: 'c2' }];
  t.match(await read('room.c', '?limit=2&reverse=true'), [200, { r: { position, recovered: true, messages } }]);
  t.match(await read('room.c', `?since=${position}`), [200, { r: { messages: [] } }]);
  const future = position.replace(/:3$/, ':9');
  t.match(await read('room.c', `?since=${future}`), [200, { r: { recovered: false, reason: 'future' } }]);
  for (const query of ['?limit=x', '?limit=10001', '?since=x', '?reverse=maybe'])
    t.match(await read('room.c', query), [400, { E: { c: 101 } }], query);
  t.match(await read('room/c'), [400, { E: { c: 101, m: /no history/ } }]);
});

t.test('History: the gRPC API accepts idempotency keys and positions and returns positions', async (t) => {
  const client = lumeshClient(nodes[1].addresses.grpc);
  t.teardown(() => client.close());
  type Unary = (request: object, done: (error: Error | null, reply: Record<string, unknown>) => void) => void;
  const callGrpc = (method: 'publish' | 'history', request: object): Promise<Record<string, unknown>> =>
    new Promise((resolve, reject) =>
      (client as unknown as Record<string, Unary>)[method](request, (error, reply) =>
        error === null ? resolve(reply) : reject(error),
      ),
    );
  const one = await callGrpc('publish', { channel: 'room.g', data: Buffer.from('g1'), key: 'k' });
  t.match(one, { success: '0', position: /:1$/ });
  t.match(await callGrpc('publish', { channel: 'room.g', data: Buffer.from('g1'), key: 'k' }), {
    position: one.position,
  });
  const { position } = await callGrpc('publish', { channel: 'room.g', data: Buffer.from('g2') });
  const historyReply = await callGrpc('history', { channel: 'room.g', limit: 1 });
  t.match(historyReply, { position, recovered: true, messages: [{ data: Buffer.from('g2'), position }] });
  await t.rejects(callGrpc('history', { channel: 'plain' }), /INVALID_ARGUMENT: the channel has no history/);

  const call = subscribeByGrpc(client, ['room.g', 'plain'], undefined, [], {
    'room.g': String(one.position),
    plain: '0',
  });
  call.on('error', () => {});
  const got: unknown[] = [];
  for await (const message of call) if (got.push(message) === 3) break;
  t.match(got[0], { channel: 'room.g', data: Buffer.from('g2'), position, began: null });
  const began = got.slice(1) as { channel: string; began: object }[];
  t.match(Object.fromEntries(began.map(({ channel, began }) => [channel, began])), {
    'room.g': { position, recovered: true },
    plain: { recovered: false, reason: 'no_history' },
  });
});

t.test('History: server-sent events resume on another node', async (t) => {
  const read = async (node: number, query: string, until: string, last = ''): Promise<string> => {
    const headers: Record<string, string> = last === '' ? {} : { 'last-event-id': last };
    const response = await fetch(`http://${nodes[node].addresses.clients[0]}/sse?${query}`, { headers });
    const decoder = new TextDecoder();
    let text = '';
    for await (const part of response.body!) {
      text += decoder.decode(part);
      if (text.includes(until)) break;
    }
    return text;
  };
  const first = await publishTexts('room.s', 's1', 's2');
  const one = await read(0, 'channel=room.s&channel=plain&lastEventId=0,-', 'retry');
  t.match(one, /^id: .*:1,-\ndata: s1\n\nid: .*:2,-\ndata: s2\n\nevent: ready\nid: .*:2,-\nretry: \d+\ndata: {}\n\n$/);
  const last = await publishTexts('room.s', 's3');
  t.equal((await read(1, 'channel=room.s', 'retry', first)).split('\n\n')[0], `id: ${last}\ndata: s3`);
  const received = await read(2, 'channel=room.s&positions=true', 'retry', first);
  t.match(received, `data: {"op":"message","channel":"room.s","data":"s3","position":"${last}"}`);
  t.match(
    await read(2, 'channel=plain', 'retry', first),
    /event: reset\ndata: {"channel":"plain","reason":"no_history"}/,
  );
});

t.test('History: the command-line tool shows messages and replicas and subscribes from a position', async (t) => {
  const first = await publishTexts('room.o', 'o1');
  const last = await publishTexts('room.o', 'o2', 'o3\u001b[2J');
  const options = { api: `http://${nodes[2].addresses.api}`, limit: 2 };
  const lines: string[] = [];
  const print = (line: string) => void lines.push(line);
  await history({ ...options, reverse: true }, 'room.o', print);
  t.match(lines.splice(0), [`${last}\to3\\x1b[2J`, /\to2$/]);
  await t.rejects(
    history({ ...options, since: 'b-1:3' }, 'room.o', print),
    /cannot recover all messages since b-1:3 \(unknown_epoch\)/,
  );
  await channel(options, 'room.o', print);
  const replica = String.raw`node-\d \(3 messages\)`;
  t.match(
    lines.splice(0).join('\n'),
    new RegExp(`History position: ${last}; replicas: ${replica}, ${replica}, ${replica}`),
  );

  const received: string[] = [];
  const follow = (since: string) =>
    void subscribe({ ...options, since }, ['room.o'], print, (line) => void received.push(line)).catch(() => {});
  follow(first);
  await until(() => lines.length === 2);
  t.match(lines.splice(0), [/:2\troom.o\to2$/, `${last}\troom.o\to3\\x1b[2J`]);
  follow('b-1:3');
  await until(() => received.length === 3);
  t.strictSame(received.slice(0, 2), Array(2).fill('subscribed to room.o; waiting for messages'));
  t.match(received[2], /cannot recover all messages since b-1:3 \(unknown_epoch\); continuing with live messages/);
  await t.rejects(subscribe({ ...options, since: first }, ['a', 'b'], print), {
    code: 2,
    message: /is a position in one channel/,
  });
});

t.test('mesh.broadcast: a retry with the same idempotency key is stored once per channel', async (t) => {
  await post(nodes[0], '/v1/mesh/broadcast', { c: ['room.k1'], d: 'x', k: 'once' });
  await post(nodes[1], '/v1/mesh/broadcast', { c: ['room.k1', 'room.k2'], d: 'x', k: 'once' });
  for (const name of ['room.k1', 'room.k2']) t.match(await publishTexts(name, 'next'), /:2$/, name);
});
