/** How SSE streams of real nodes start: with the values of a map, or at the URL's position after a failed recovery. */
import { get } from 'node:http';
import t from 'tap';
import { shipped } from '../../adapters/centrifuge/servers.js';
import { luaFolder, post, startMesh } from '../../node/cluster.js';
import { until } from '../../support/until.js';

const nodes = await startMesh(2, {
  history: [
    { channels: ['map.*'], map: {} },
    { channels: ['price.*'], size: 2 },
  ],
  clients: { subscribe: ['map.open*', 'price.*', 'remove'] },
  servers: [{ port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua` }, shipped()],
});
t.teardown(() => Promise.all(nodes.map((node) => node.close())));
const api = async (method: string, params: object) => JSON.parse(await post(nodes[0], `/v2/${method}`, params));
const set = (channel: string, key: string, data: string) => api('map.set', { channel, key, data });
const urlOf = (query: string, server = 0): string => `http://${nodes[1].addresses.clients[server]}/sse?${query}`;

function open(t, query: string, { id = '', server = 0 } = {}) {
  let text = '';
  const request = get(urlOf(query, server), { agent: false, headers: id ? { 'last-event-id': id } : {} }, (response) =>
    response
      .setEncoding('utf8')
      .on('error', () => {})
      .on('data', (part) => {
        text += part;
      }),
  );
  t.teardown(() => request.destroy());
  const stream = {
    /** The ID that a browser would send after each event. */
    ids: [] as string[],
    /** Returns the next events up to one of this name, each as its name and data. */
    async until(last: string): Promise<string[]> {
      const events: string[] = [];
      while (!events.at(-1)?.startsWith(`${last} `)) {
        await until(() => text.includes('\n\n'), `the event ${last} follows ${events}`);
        const [block] = text.split('\n\n', 1);
        text = text.slice(block.length + 2);
        const field = (name: string) => new RegExp(`^${name}: (.*)`, 'm').exec(block)?.[1];
        stream.ids.push(field('id') ?? stream.ids.at(-1) ?? id);
        events.push(`${field('event') ?? 'message'} ${field('data')}`);
      }
      return events;
    },
  };
  return stream;
}

const READY = 'ready {}';
const clear = (channel: string): string => `clear {"channel":"${channel}"}`;
const removal = (channel: string, key: string): string => `remove {"channel":"${channel}","key":"${key}"}`;

for (const [server, listener] of ['WebSocket', 'Centrifugo'].entries()) {
  t.test(`SSE maps: a ${listener} listener sends each value, ready, and each change`, async (t) => {
    const channel = `map.open.${listener}`;
    await set(channel, 'a', '1');
    await set(channel, 'b', '2');
    const plain = open(t, `channel=${channel}&channel=price.none&event=row`, { server });
    const wrapped = open(t, `channel=${channel}&positions=true`, { server });
    t.strictSame(await plain.until('ready'), [clear(channel), 'row 1', 'row 2', READY]);
    t.match(await wrapped.until('ready'), [clear(channel), /"key":"a"/, /"key":"b"/, READY]);
    await set(channel, 'a', '3');
    await api('map.remove', { channel, key: 'b' });
    t.strictSame(await plain.until('remove'), ['row 3', removal(channel, 'b')]);
    t.match(await wrapped.until('remove'), [/"key":"a"/, removal(channel, 'b')]);
    t.equal((await fetch(urlOf('channel=map.secret', server))).status, 403);
  });
}

t.test('SSE maps: a client that reconnects after any event receives the missed changes or the whole map', async (t) => {
  const channel = 'map.open.reconnect';
  await set(channel, 'a', '1');
  await set(channel, 'b', '2');
  const first = open(t, `channel=${channel}`);
  await first.until('ready');
  await api('map.remove', { channel, key: 'a' });
  const eventsAfter = (id: string) => open(t, `channel=${channel}`, { id }).until('ready');
  const afterReady = first.ids.pop()!;
  t.strictSame(await eventsAfter(afterReady), [removal(channel, 'a'), READY]);
  for (const id of [...first.ids, 'nonsense'])
    t.strictSame(await eventsAfter(id), [clear(channel), 'message 2', READY]);

  const late = open(t, `channel=${channel}`, { id: 'zzzzzz-1:3' });
  t.strictSame(await late.until('ready'), [clear(channel), 'message 2', READY]);
  t.strictSame(late.ids.slice(0, -1), ['-', '-'], 'an incomplete map has no position');
});

t.test('SSE maps: after a clear, the client reconnects and receives the new keys', async (t) => {
  const channel = 'map.open.clear';
  await set(channel, 'a', 'old');
  const first = open(t, `channel=${channel}`);
  await first.until('ready');
  await api('map.clear', { channel });
  await set(channel, 'b', 'new');
  t.strictSame(await first.until('close'), ['close {"code":1000,"reason":"interrupted"}']);
  const second = open(t, `channel=${channel}`, { id: first.ids.at(-1) });
  t.strictSame(await second.until('ready'), [clear(channel), 'message new', READY]);
});

t.test('SSE maps: a binary value is refused with its key', async (t) => {
  const channel = 'map.open.binary';
  const setBinary = (key: string) => api('map.set', { channel, key, base64: 'AP8=' });
  const refused = (key: string): string => `refused {"channel":"${channel}","reason":"binary","key":"${key}"}`;
  await setBinary('a');
  const stream = open(t, `channel=${channel}`);
  t.strictSame(await stream.until('ready'), [clear(channel), refused('a'), READY]);
  await setBinary('b');
  t.strictSame(await stream.until('refused'), [refused('b')]);
});

t.test('SSE maps: the names of their events are reserved only on a stream with a map', async (t) => {
  const response = await fetch(urlOf('channel=remove&channel=map.open&event={channel}'));
  t.match([response.status, await response.text()], [400, /a map reserves the event name remove/]);
  t.strictSame(await open(t, 'channel=remove&event={channel}').until('ready'), [READY]);
});

t.test("SSE recovery: the URL's position applies after a reset", async (t) => {
  const channel = 'price.old';
  const positions: string[] = [];
  for (let i = 1; i <= 5; i++) positions.push((await api('publish', { channel, data: String(i) })).position);
  const eventsOf = (query: string, id: string) => open(t, `channel=${channel}&${query}`, { id }).until('ready');
  const reset = (reason: string): string => `reset {"channel":"${channel}","reason":"${reason}"}`;
  const [old] = positions;
  t.strictSame(await eventsOf('since=-1', old), [reset('too_old'), 'message 5', READY]);
  t.strictSame(await eventsOf('lastEventId=-1', old), [reset('too_old'), 'message 5', READY]);
  t.strictSame(await eventsOf(`since=-2&lastEventId=${old}`, ''), [reset('too_old'), 'message 4', 'message 5', READY]);
  t.strictSame(await eventsOf('since=-1', 'zzzzzz-1:3'), [reset('unknown_epoch'), 'message 5', READY]);
  t.strictSame(await eventsOf('since=-1', 'nonsense'), [reset('malformed'), 'message 5', READY]);
  t.strictSame(await eventsOf('since=-1', 'too-long'), [reset('id_too_long'), 'message 5', READY]);
  t.strictSame(await eventsOf(`since=${positions[3]}`, 'too-long'), [reset('id_too_long'), READY]);
  t.strictSame(await eventsOf(`since=${old}`, positions[1]), [reset('too_old'), READY], 'one reset if both fail');
  t.strictSame(await eventsOf('since=-2', positions[4]), [READY], 'a successful recovery replaces the position');

  const stream = open(t, `channel=${channel}&since=-1`, { id: old });
  await stream.until('ready');
  const { position } = await api('publish', { channel, data: '6' });
  t.strictSame(await stream.until('message'), ['message 6']);
  t.strictSame(stream.ids, [old, positions[4], positions[4], position]);
});
