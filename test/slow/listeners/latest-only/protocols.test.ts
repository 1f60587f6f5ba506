/** `clients.latestOnly` with the real clients of each protocol. The tests replace members of globalThis. */
import { once } from 'node:events';
import { get } from 'node:http';
import { connect as connectTcp } from 'node:net';
import t from 'tap';
import { connect, next, subscribe } from '../../../adapters/centrifuge/servers.js';
import { join, pusherJs } from '../../../adapters/pusher/harness.js';
import { Client, loadSettings, post, startMesh } from '../../../node/cluster.js';
import { TOKEN_SECRET } from '../../../node/tokens.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { ThrottledLink } from '../../../support/throttled-link.js';
import { until } from '../../../support/until.js';
import { tokenFor } from '../../devices/stage.js';
import { startStage } from './stage.js';

const numbersIn = (text: string): number[] => [...text.matchAll(/\\?"n\\?":(\d+)/g)].map((match) => Number(match[1]));

async function openEvents(t, { time, addresses }, query: string, headers = {}) {
  const request = get(`http://${addresses.bundled}/sse?${query}`, { headers, agent: false }).on('error', () => {});
  t.teardown(() => request.destroy());
  const [response] = await time.wait(once(request, 'response'));
  let text = '';
  response.on('error', () => {}).on('data', (chunk) => (text += chunk));
  await time.until(() => text.includes('event: ready'));
  return () => text;
}

const centrifuge = (t, address: string, options = {}) => connect(t, `ws://${address}/connection/websocket`, options);

/** Each function subscribes a client, and returns a function that lists the numbers that it has received. */
const CLIENTS = {
  async 'conn:subscribe'(_t, { open, addresses }, channel) {
    const client = await open(addresses.scripted);
    await client.ask({ op: 'subscribe', channel });
    return client.numbers;
  },
  async 'WebSocket with positions'(_t, { open, addresses }, channel) {
    const { ask, frames } = await open(addresses.bundled);
    await ask({ op: 'subscribe', channel, positions: true });
    return () => numbersIn(JSON.stringify(frames));
  },
  async SSE(t, stage, channel) {
    const text = await openEvents(t, stage, `channel=${channel}`);
    return () => numbersIn(text());
  },
  async TCP(t, { time, addresses }, channel) {
    const socket = connectTcp(Number(addresses.tcp.split(':').at(-1)), '127.0.0.1').on('error', () => {});
    t.teardown(() => socket.destroy());
    let text = '';
    socket.on('data', (chunk) => (text += chunk)).write(`subscribe ${channel}\n`);
    await time.until(() => text.includes('ok'));
    return () => numbersIn(text);
  },
  async 'centrifuge-js'(t, { time, addresses }, channel, options = {}) {
    const [, got] = await time.wait(subscribe(centrifuge(t, addresses.bundled), channel, options));
    return () => got.map(({ n }) => n);
  },
  'centrifuge-js with deltas': (t, stage, channel) => CLIENTS['centrifuge-js'](t, stage, channel, { delta: 'fossil' }),
  async 'a server-side subscription of centrifuge-js'(t, { time, node, addresses }, channel) {
    const got = [];
    const client = centrifuge(t, addresses.bundled).on('publication', ({ data }) => got.push(data.n));
    const { client: id } = await time.wait(next(client, 'connected'));
    await time.wait(post(node, '/v2/connections.subscribe', { client: id, channels: [channel] }));
    return () => got;
  },
  async 'a subscription through the API'(_t, { time, node, open, addresses }, channel) {
    const client = await open(addresses.scripted);
    const { id } = await client.ask({ op: 'unsubscribe', channel });
    await time.wait(post(node, '/v2/connections.subscribe', { client: id, channels: [channel] }));
    return client.numbers;
  },
  async 'pusher-js'(t, { time, node }, channel) {
    const { events } = await time.wait(join(pusherJs(t, node), channel));
    return () => numbersIn(JSON.stringify(events.all));
  },
};

t.test('latestOnly: every protocol starts with the latest message and then gets one per interval', async (t) => {
  const stage = await startStage(t, 1000);
  const padding = { text: 'a delta is shorter than this text. '.repeat(5) };
  for (const channel of ['kept', 'plain']) {
    await stage.publish(channel, [1, 2], padding);
    const backend = [];
    await stage.time.wait(stage.library.subscribe(channel, (message) => backend.push(JSON.parse(message.text()).n)));
    const clients = [];
    for (const [name, open] of Object.entries(CLIENTS)) clients.push([name, await open(t, stage, channel)]);
    await stage.publish(channel, [3, 4, 5, 6], padding);
    await stage.time.pass(1500);
    for (const [name, numbers] of clients)
      t.strictSame(numbers(), channel === 'kept' ? [2, 3, 6] : [3, 6], `${name} on ${channel}`);
    t.strictSame(backend, [3, 4, 5, 6]);
  }
  t.equal((await stage.time.wait(stage.library.history('kept'))).messages.length, 6);
});

t.test('latestOnly: centrifuge-js gets only the latest message after a reconnect', async (t) => {
  const { time, addresses, publish } = await startStage(t, 0);
  const client = centrifuge(t, addresses.bundled);
  const [subscription, got] = await time.wait(subscribe(client, 'kept'));
  await publish('kept', [1]);
  await time.until(() => got.length > 0);
  for (const missed of [[2, 3, 4], []]) {
    client.disconnect();
    await publish('kept', missed);
    client.connect();
    t.match(await time.wait(next(subscription, 'subscribed')), { recovered: true });
    t.strictSame(got, [{ n: 1 }, { n: 4 }]);
  }
});

t.test('latestOnly: the latest message replaces an event ID, and an explicit since is honored', async (t) => {
  const stage = await startStage(t, 1000);
  const [{ position }] = await stage.publish('kept', [1, 2, 3]);
  for (const id of [position, 'zzzz-1:99', 'nonsense']) {
    const text = await openEvents(t, stage, 'channel=kept&since=-2', { 'last-event-id': id });
    t.strictSame(numbersIn(text()), [3], id);
    t.notMatch(text(), 'reset');
  }
  t.strictSame(numbersIn((await openEvents(t, stage, 'channel=kept&since=-2'))()), [2, 3]);
  const client = await stage.open(stage.addresses.bundled);
  t.match(await client.ask({ op: 'subscribe', channel: 'kept', since: position }), { recovered: true });
  await client.ask({ op: 'subscribe', channel: 'kept' });
  t.strictSame(client.numbers(), [2, 3], 'a repeated subscribe sends nothing');
});

t.test('latestOnly: a client receives the last message that passes its filter or on_publish', async (t) => {
  const stage = await startStage(t, 1000);
  const publish = (n: number, hidden: boolean) =>
    stage.publishTagged('kept', { n, hidden }, { hidden: String(hidden) });
  for (const n of [1, 2, 3]) await publish(n, n === 3);
  const tagsFilter = { key: 'hidden', cmp: 'eq', val: 'false' };
  const filtered = await CLIENTS['centrifuge-js'](t, stage, 'kept', { tagsFilter });
  const scripted = await stage.open(stage.addresses.scripted);
  await scripted.ask({ op: 'subscribe', channel: 'kept', positions: true });
  const all = await CLIENTS['conn:subscribe'](t, stage, 'kept');
  for (const n of [4, 5, 6, 7]) await publish(n, n === 7);
  await stage.time.pass(1500);
  t.strictSame(
    [filtered(), scripted.numbers(), all()],
    [
      [2, 4, 6],
      [2, 4, 6],
      [3, 4, 7],
    ],
  );
});

t.test('latestOnly: a waiting message survives a change of format and precedes an unsubscribe', async (t) => {
  const { open, addresses, publish } = await startStage(t, 60_000);
  const client = await open(addresses.scripted);
  await client.ask({ op: 'subscribe', channel: 'plain' });
  await publish('plain', [1, 2]);
  await client.ask({ op: 'subscribe', channel: 'plain', positions: true });
  await publish('plain', [3, 4, 5]);
  await client.ask({ op: 'unsubscribe', channel: 'plain' });
  t.strictSame(client.numbers(), [1, 2, 3, 5]);
  t.match(client.frames.slice(-2), [{ n: 5, formatted: true }, { op: 'unsubscribe' }]);
});

t.test('latestOnly: consumers, erasures and presence events are unaffected', async (t) => {
  const stage = await startStage(t, 1000, {
    history: [{ channels: ['kept*'], size: 1000, durable: true, presence: true }],
    server: { options: [{ name: 'inherit_clients', value: false }] },
    storage: { directory: temporaryDirectory(t), bootstrap: 1 },
    clients: { latestOnly: [{ channels: ['*'], intervalMs: 1000 }], token: { hmacSecret: TOKEN_SECRET } },
  });
  const { time, library, node, addresses } = stage;
  await time.until(() => node.mesh.storage.status()?.state === 'settled');
  const login = () => centrifuge(t, addresses.bundled, { token: tokenFor() });
  const [watcher, latest] = await time.wait(subscribe(login(), 'kept', { joinLeave: true }));
  let joins = 0;
  watcher.on('join', () => joins++);
  const consumers = ['a', 'b', 'c'].map((name) => subscribe(login(), 'kept', { data: { 'lumesh.consumer': name } }));
  const [[, every]] = await time.wait(Promise.all(consumers));
  const [, { position }] = await stage.publish('kept', [1, 2]);
  await time.wait(library.publish('kept', '{"n":3}', { erases: [position] }));
  await time.pass(1500);
  t.strictSame(
    [every, latest],
    [
      [{ n: 1 }, { n: 2 }, { n: 3 }],
      [{ n: 1 }, { n: 3 }],
    ],
  );
  t.ok(joins >= 3);
});

t.test('latestOnly: a reload applies to existing subscriptions', async (t) => {
  const { time, node, log, metrics, settings, open, addresses, publish } = await startStage(t, 60_000, { clients: {} });
  const client = await open(addresses.scripted);
  await client.ask({ op: 'subscribe', channel: 'plain' });
  const reload = (clients) => node.reload(loadSettings('node-1', { ...settings, clients }));
  await publish('plain', [1, 2]);
  reload({ latestOnly: [{ channels: ['plain'], intervalMs: 60_000 }] });
  await publish('plain', [3, 4, 5]);
  reload({});
  await publish('plain', [6, 7]);
  await time.pass(100);
  t.strictSame(client.numbers(), [1, 2, 3, 5, 6, 7]);
  t.notMatch(JSON.stringify(log), 'restartNeededFor');
  t.match(await metrics(), /^lumesh_latest_only_skipped_total 1$/m);
});

t.test('latestOnly: with intervalMs 0, a client at 32 kbit/s stays current and a fast one skips nothing', async (t) => {
  const { time, open, addresses, library } = await startStage(t, 0);
  const link = await ThrottledLink.open(t, addresses.scripted, 32, 100);
  const [slow, fast] = [await open(link.address), await open(addresses.scripted)];
  const channels = ['a', 'b', 'c', 'd'];
  for (const client of [slow, fast]) await client.ask({ op: 'subscribe', channel: channels });
  const text = 'x'.repeat(300);
  let n = 0;
  for (; n < 1500; n++) {
    for (const channel of channels)
      void library.publish(channel, JSON.stringify({ channel, n, sentAt: time.now, text }));
    await time.pass(20);
  }
  await time.pass(4000);
  const received = slow.frames.slice(1);
  t.ok(
    Math.max(...received.map(({ at, sentAt }) => at - sentAt)) < 3000,
    'no message is 3 seconds old in virtual time',
  );
  for (const channel of channels) {
    const own = received.filter((frame) => frame.channel === channel);
    t.equal(own.at(-1).n, n - 1);
    t.ok(own.length > received.length / 5, 'the channels share the link');
  }
  t.equal(fast.numbers().length, n * channels.length);
});

t.test('latestOnly: slowConsumerPolicy drop does not drop the last message', async (t) => {
  const server = { slowConsumerPolicy: 'drop', maxBackpressureBytes: 2000, maxPayloadBytes: 2000 };
  const { time, open, addresses, publish } = await startStage(t, 0, { server });
  const client = await open(addresses.scripted);
  await client.ask({ op: 'subscribe', channel: 'plain' });
  await publish('plain', [1, 2, 3, 4], { text: 'x'.repeat(1500) });
  await time.pass(500);
  t.strictSame(client.numbers(), [1, 4]);
});

t.test('latestOnly: a client that subscribes during a burst receives the last message', async (t) => {
  const clients = { latestOnly: [{ channels: ['*'] }] };
  const nodes = await startMesh(2, { clients, history: [{ channels: ['*'], size: 1 }] });
  t.teardown(() => Promise.all(nodes.map((node) => node.close())));
  const client = await Client.open(nodes[0].addresses.clients[0]);
  t.teardown(() => client.close());
  const received = new Set();
  client.socket.on('message', (text) => received.add(String(text)));
  const publish = (channel: string, n: number) =>
    nodes[1].mesh.publish({ channel, data: Buffer.from(`${channel}=${n}`), binary: false }, {}, () => {});
  for (let turns = 0; turns < 40; turns++) {
    const channel = `c${turns}`;
    publish(channel, 0);
    client.send({ op: 'subscribe', channel });
    for (let i = 0; i < turns % 20; i++) await new Promise(setImmediate);
    for (const n of [1, 2, 3, 4, 5]) publish(channel, n);
    await until(() => received.has(`${channel}=5`), `the last message of ${channel}`);
  }
  t.equal([...received].filter((text) => text.endsWith('=5')).length, 40);
});
