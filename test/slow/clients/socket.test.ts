/** Tests when lumesh-client uses its WebSocket, and when it uses HTTP. The tests control the client's wall clock. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { inspect } from 'node:util';
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import PackageWebSocket from 'ws';
import { stopWallClock, watchSockets } from '../../clients/sockets.js';
import { loadSettings } from '../../node/cluster.js';
import { advanceUntil, startNodeWithClock } from '../../support/manual-clock.js';
import { until } from '../../support/until.js';

const LOGIN = { user: 'shop', password: 'only-for-this-test' };
const SECRETS = new RegExp(`${LOGIN.password}|${btoa(`${LOGIN.user}:${LOGIN.password}`)}`);
const NO_KEY = { idempotencyKey: null };
const settingsWith = (password: string, api = {}) => ({
  api,
  access: { users: [{ username: LOGIN.user, password }] },
  history: [{ channels: ['inbox.*'], size: 1000 }],
});

/** A TCP proxy that passes HTTP requests. `onUpgrade` may handle a handshake instead of the node. */
async function startRelay(t, address: string) {
  const relay = { url: '', upgrades: [], onUpgrade: undefined };
  const server = createServer((client) => {
    const node = connect(Number(address.split(':')[1]), '127.0.0.1');
    for (const socket of [client, node]) socket.on('error', () => {}).unref();
    node.pipe(client);
    node.on('error', () => client.destroy());
    client.on('close', () => node.destroy());
    client.on('data', (bytes) => {
      const isUpgrade = bytes.includes('GET /ws/v2');
      if (isUpgrade) relay.upgrades.push(client);
      if (isUpgrade && relay.onUpgrade) relay.onUpgrade(client, bytes);
      else node.write(bytes);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.close();
    for (const socket of relay.upgrades) socket.destroy();
  });
  relay.url = `ws://127.0.0.1:${server.address().port}`;
  return relay;
}

/** Changes the text of each response before the client reads it. */
function rewriteResponses(socket: WebSocket, rewrite: (text: string) => string): void {
  const { onmessage } = socket;
  socket.onmessage = ({ data }) => onmessage({ data: rewrite(data) });
}

const rewordErrors = (text: string) => text.replace(/"message":"[^"]*"/g, '"message":"other words"');

function test(title: string, run, api = {}) {
  t.test(`lumesh-client with ws://: ${title}`, async (t) => {
    const { node, clock } = await startNodeWithClock(t, settingsWith(LOGIN.password, api));
    const relay = await startRelay(t, node.addresses.api);
    const client = new Lumesh({ url: relay.url, ...LOGIN, attemptTimeoutSeconds: 100, timeoutSeconds: 100 });
    const stored = async (channel) => (await client.history(channel, { limit: 1000 })).messages.map(({ data }) => data);
    const queue = node.mesh.admission.requests;
    /** Makes a channel busy until the returned function is called. */
    const occupy = (channel) => {
      const operations = Array.from({ length: 2000 }, () => queue.begin(channel));
      return () => operations.forEach((operation) => void queue.discard(operation));
    };
    await run(t, { node, clock, relay, client, stored, queue, occupy, pass: stopWallClock(t), ...watchSockets(t) });
  });
}

t.test('lumesh-client with ws://: the constructor explains what it cannot use, without credentials', async (t) => {
  const url = 'ws://127.0.0.1:1';
  t.throws(() => new Lumesh({ url, fetch }), /cannot use the option "fetch"; use an http:/);
  for (const login of ['shop:secret', 'shop:sec/ret', 'shop:1#secret'])
    t.throws(() => new Lumesh({ url: `ws://${login}@127.0.0.1:1` }), /^url must not contain credentials/);
  t.throws(() => new Lumesh({ url: `${url}?password=secret` }), /but is "ws:\/\/127.0.0.1:1\?…"$/);
  const original = globalThis.WebSocket;
  globalThis.WebSocket = undefined;
  t.throws(() => new Lumesh({ url }), /needs the WebSocket of Node.js 26/);
  globalThis.WebSocket = original;
});

test('uses HTTP if the ws package is the global WebSocket and its handshake fails', async (t, { client, relay }) => {
  const original = globalThis.WebSocket;
  const sockets = [];
  globalThis.WebSocket = class extends PackageWebSocket {
    constructor(url) {
      super(url);
      sockets.push(this);
    }
  };
  t.teardown(() => {
    globalThis.WebSocket = original;
  });
  relay.onUpgrade = (socket) => socket.destroy();
  await until(async () => {
    await client.publish('news', 1);
    return sockets[0]?.readyState === PackageWebSocket.CLOSED;
  });
  t.match(await client.publish('news', 2), { delivered: 0 });
});

test('http:// opens no socket', async (t, { relay }) => {
  const client = new Lumesh({ url: relay.url.replace('ws', 'http'), ...LOGIN });
  for (const data of [1, 2, 3]) await client.publish('news', data);
  t.strictSame(relay.upgrades, []);
});

test(
  'results and errors equal those of HTTP, also at the size and depth limits',
  async (t, { client, relay, open, carried }) => {
    const http = new Lumesh({ url: relay.url.replace('ws', 'http'), ...LOGIN });
    const socket = await open(client);
    const nested = (depth) => JSON.parse('['.repeat(depth) + ']'.repeat(depth));
    const payloads = [
      '42',
      '\ud800',
      'x'.repeat(4060),
      '张'.repeat(16_000),
      'x'.repeat(17_000),
      nested(999),
      nested(1000),
    ];
    const invalid = [{ channel: 'a b', data: 'x' }, { channel: 'news' }, { channel: 'news', data: 1, x: 1 }, [1]];
    for (const params of [...payloads.map((data) => ({ channel: 'news', data })), ...invalid]) {
      const outcomeOf = (one) => one.call('publish', params).catch((error) => ({ ...error, message: error.message }));
      t.strictSame(await outcomeOf(client), await outcomeOf(http));
    }
    t.strictSame(payloads.slice(0, 5).map(carried), [true, true, true, true, false]);
    t.equal(await open(client), socket);
  },
  { maxBodyBytes: 4096 },
);

test('no call waits for the handshake, which times out', async (t, { client, relay, pass, open }) => {
  relay.onUpgrade = () => {};
  for (const data of [1, 2, 3]) await client.publish('news', data);
  await until(() => relay.upgrades.length === 1);
  pass(5000);
  await once(relay.upgrades[0], 'close');
  relay.onUpgrade = undefined;
  await open(client);
  t.equal(relay.upgrades.length, 2);
});

test('a refused upgrade causes one warning, and is retried with backoff', async (t, context) => {
  const { client, relay, pass, open, warnings } = context;
  relay.onUpgrade = (socket, request) => socket.end(`HTTP/1.1 403 Forbidden\r\n\r\n${request}`);
  for (const attempts of [1, 2, 3]) {
    await until(() => client.publish('news', 1, NO_KEY).then(() => relay.upgrades[attempts - 1]?.closed));
    for (const data of [2, 3, 4]) await client.publish('news', data, NO_KEY);
    t.equal(relay.upgrades.length, attempts);
    pass(10_000);
  }
  t.match(warnings, [/publishes use HTTP until a WebSocket to ws:\/\/127.*Upgrade header/]);
  t.notMatch(warnings[0], SECRETS);
  relay.onUpgrade = undefined;
  await open(client);
});

test('the backoff starts over once a socket has opened', async (t, { client, relay, pass, open }) => {
  const refuseHandshakeAfter = async (ms: number): Promise<void> => {
    const { length } = relay.upgrades;
    relay.onUpgrade = (socket) => socket.end('HTTP/1.1 503 Service Unavailable\r\n\r\n');
    pass(ms);
    await until(() => client.publish('news', 1).then(() => relay.upgrades[length]?.closed), 'the client has retried');
    relay.onUpgrade = undefined;
  };
  for (let i = 0; i < 3; i++) await refuseHandshakeAfter(10_000);
  pass(10_000);
  await open(client);
  await refuseHandshakeAfter(10_000);
  // The backoff is at most one second after a first failure, and at least four seconds after a fourth.
  await refuseHandshakeAfter(1000);
  t.equal(relay.upgrades.length, 6);
});

test('status 503, as from a draining node, causes a warning only if it persists', async (t, context) => {
  const { client, relay, pass, warnings } = context;
  relay.onUpgrade = (socket) => socket.end('HTTP/1.1 503 Service Unavailable\r\n\r\n');
  for (let attempts = 1; attempts <= 12; attempts++) {
    t.strictSame(warnings, []);
    pass(10_000);
    await until(() => client.publish('news', 1).then(() => relay.upgrades[attempts - 1]?.closed));
  }
  await until(() => warnings.length === 1);
});

test('a wrong password causes an error, but no warning', async (t, { relay, warnings }) => {
  const client = new Lumesh({ url: relay.url, ...LOGIN, password: 'wrong' });
  await t.rejects(client.publish('news', 1), { code: 'not_authorised' });
  await until(() => relay.upgrades[0]?.closed);
  t.strictSame(warnings, []);
});

test('a lost socket leaves its calls unknown, and only those with a key are repeated', async (t, context) => {
  const { client, relay, open, stored } = context;
  const socket = await open(client);
  relay.upgrades[0].pause();
  const calls = [client.publish('inbox.a', 'no key', NO_KEY).catch((error) => error), client.publish('inbox.a', 'key')];
  relay.upgrades[0].resetAndDestroy();
  const [error] = await Promise.all(calls);
  t.strictSame([error.code, error.retry, error.executed], ['unreachable', true, undefined]);
  t.strictSame(await stored('inbox.a'), ['key']);
  t.notMatch(inspect([error, client, socket.url], { depth: null, showHidden: true }), SECRETS);
});

test('calls avoid a silent socket until it responds again', async (t, { client, relay, open, pass, carried }) => {
  const socket = await open(client);
  for (const round of [1, 2]) {
    relay.upgrades[0].pause();
    const stuck = client.publish('news', `stuck ${round}`);
    pass(300);
    const other = client.publish('news', 'other');
    t.strictSame([`stuck ${round}`, 'other'].map(carried), [true, false]);
    await other;
    relay.upgrades[0].resume();
    await stuck;
    t.equal(await open(client), socket);
  }
});

test('the send buffer is limited, and a call that is cancelled in it can be delivered', async (t, context) => {
  const { client, relay, open, sent, stored } = context;
  await open(client);
  for (const channel of ['inbox.a', 'inbox.b']) {
    relay.upgrades[0].pause();
    sent.length = 0;
    await t.rejects(client.publish(channel, 'late', { timeoutSeconds: 0.01 }), { code: 'timeout' });
    for (let i = 0; i < 70; i++) {
      const controller = new AbortController();
      const call = client.publish('news', 'x'.repeat(16_000), { ...NO_KEY, signal: controller.signal });
      controller.abort('cancelled');
      t.equal(await call.catch((reason) => reason), 'cancelled');
    }
    t.equal(sent.length, 66);
    relay.upgrades[0].resume();
    await open(client);
    t.strictSame(await stored(channel), ['late']);
  }
});

test('a busy channel delays no other call on the socket', async (t, context) => {
  const { client, open, occupy, queue, carried, pass, stored } = context;
  await open(client);
  for (const channel of ['inbox.a', 'inbox.b']) {
    const release = occupy(channel);
    const waiting = Array.from({ length: 100 }, () => client.publish(channel, 'busy', NO_KEY));
    await until(() => queue.waiting > 0);
    // The socket has been silent, so only the answer to a ping makes the client use it again.
    pass(300);
    await open(client);
    await client.publish('inbox.quiet', `beside ${channel}`);
    t.ok(carried(`beside ${channel}`));
    t.equal(queue.waiting, 100);
    release();
    await Promise.all(waiting);
    t.equal((await stored(channel)).length, 100);
  }
});

test(
  'calls above api.connectionRequestsPerSecond use HTTP',
  async (t, { client, open, pass, stored, carried }) => {
    for (const channel of ['inbox.a', 'inbox.b']) {
      rewriteResponses(await open(client), rewordErrors);
      const texts = Array.from({ length: 100 }, (_, i) => `text ${i}`);
      await Promise.all(texts.map((text) => client.publish(channel, text, NO_KEY)));
      t.strictSame((await stored(channel)).sort(), texts.sort());
      await client.publish('news', 'during the pause');
      t.notOk(carried('during the pause'));
      pass(1000);
    }
  },
  { connectionRequestsPerSecond: 2 },
);

test('a call without a key is not repeated after an error that quotes its channel', async (t, context) => {
  const { client, open, stored } = context;
  const channel = 'inbox.api.connectionRequestsPerSecond';
  const data = { code: 'overloaded', message: `publish to ${channel} timed out waiting for all replicas`, retry: true };
  const timeOut = (text) => JSON.stringify({ id: JSON.parse(text).id, error: { code: -32000, data } });
  rewriteResponses(await open(client), timeOut);
  await t.rejects(client.publish(channel, 'once', NO_KEY), { code: 'overloaded' });
  t.strictSame(await stored(channel), ['once']);
});

test('a retry uses HTTP, so that a load balancer can choose another node', async (t, context) => {
  const { client, open, sent, stored } = context;
  const data = { code: 'not_ready', message: 'this node cannot reach a majority', retry: true };
  const fail = (text) => JSON.stringify({ id: JSON.parse(text).id, error: { code: -32000, data } });
  const socket = await open(client);
  const attemptsOnSocket = () => sent.filter((one) => one.data === 'retried').length;
  rewriteResponses(socket, (text) => (attemptsOnSocket() === 1 ? fail(text) : text));
  t.match(await client.publish('inbox.a', 'retried'), { duplicate: true });
  t.equal(attemptsOnSocket(), 1);
  t.strictSame(await stored('inbox.a'), ['retried']);
});

test('after a password change, waiting and new calls are refused as over HTTP', async (t, context) => {
  const { node, client, open, occupy, queue } = context;
  const socket = await open(client);
  const release = occupy('inbox.a');
  const waiting = client.publish('inbox.a', 1, NO_KEY).catch((error) => error);
  await until(() => queue.waiting === 1);
  node.reload(loadSettings('node-1', settingsWith('another-password')));
  await t.rejects(client.publish('news', 2, NO_KEY), { code: 'not_authorised' });
  release();
  t.match(await waiting, { code: 'not_authorised' });
  await until(() => socket.readyState === socket.CLOSED);
});

test('a call without a key moves to the next address if a draining node has not read it', async (t, context) => {
  const { node, clock, relay, open, carried } = context;
  const { node: other } = await startNodeWithClock(t, settingsWith(LOGIN.password));
  const client = new Lumesh({ url: [relay.url, `ws://${other.addresses.api}`], ...LOGIN });
  await open(client);
  relay.upgrades[0].pause();
  const call = client.publish('inbox.a', 'in transit', NO_KEY);
  t.ok(carried('in transit'));
  await advanceUntil(clock, node.close());
  t.match(await call, { position: /:1$/ });
});

test('a process that was frozen does not reuse its socket', async (t, { client, open, pass, carried }) => {
  const socket = await open(client);
  pass(5000);
  await client.publish('news', 'after the freeze', NO_KEY);
  t.notOk(carried('after the freeze'));
  await open(client, socket);
  await until(() => socket.readyState === socket.CLOSED);
});

test('an old socket is replaced without a pause, and finishes its calls', async (t, context) => {
  const { client, open, pass, occupy, carried } = context;
  const socket = await open(client);
  for (let seconds = 0; seconds < 14; seconds++) {
    pass(1000);
    await client.publish('news', seconds);
    t.ok(carried(seconds));
  }
  const release = occupy('inbox.a');
  const slow = client.publish('inbox.a', 'slow', NO_KEY);
  for (let step = 0; step < 110; step++) {
    pass(200);
    await client.publish('news', `step ${step}`);
    t.ok(carried(`step ${step}`));
  }
  await open(client, socket);
  t.equal(socket.readyState, socket.OPEN);
  release();
  t.match(await slow, { position: /:1$/ });
  pass(5000);
  await until(() => socket.readyState === socket.CLOSED);
});
