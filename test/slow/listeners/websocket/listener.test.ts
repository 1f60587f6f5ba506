import { request } from 'node:http';
import type { Socket } from 'node:net';
import t from 'tap';
import { Client, CONFIG, dial, serving, setup, turn } from '../../../listeners/harness.js';
import { isCollected } from '../../../support/collected.js';
import { IS_FALLBACK } from '../../../support/engine.js';
import { claimPort } from '../../../support/ports.js';
import { upgrade } from '../../../support/raw-web-socket.js';
import { repeatUntil, until } from '../../../support/until.js';

t.test('WebSocketListener: passes text and binary messages unchanged in both directions', async (t) => {
  const { script, counts, port } = await serving(t);
  const client = await Client.open(port);
  client.socket.send('hé');
  client.socket.send(Buffer.from([0, 255, 10]));
  const messages = await script.messages.first(2);
  t.strictSame(
    messages.map(({ text, binary }) => [text, binary]),
    [
      [Buffer.from('hé').toString('latin1'), false],
      ['\x00\xff\n', true],
    ],
  );
  const { connection } = messages[0];
  t.equal(connection.send(Buffer.from('back'), false), 'sent');
  t.equal(connection.send(Buffer.from([1, 254]), true), 'sent');
  t.strictSame(await client.received.first(2), ['back', 'b:\x01\xfe']);
  await turn();
  t.equal(counts.get('messages_received_total:websocket'), 2);
});

t.test('WebSocketListener: finds a connection by ID while it is open', async (t) => {
  const { listeners, script, port } = await serving(t);
  const client = await Client.open(port);
  const [{ connection }] = await script.handshakes.first(1);
  await turn();
  t.match(connection.id, /^[0-9]{10,19}$/);
  t.equal(listeners.connection(connection.id), connection);
  t.equal(listeners.count(), 1);
  t.equal(listeners.counts().get('websocket'), 1);
  t.match(connection.remoteAddress, /^127\.0\.0\.1:/);
  client.socket.close(1000);
  const [{ error }] = await script.closes.first(1);
  t.equal(error, null, 'a clean close has no error');
  t.equal(listeners.connection(connection.id), undefined);
  t.equal(listeners.count(), 0);
  t.equal(connection.isOpen, false);
  t.equal(connection.send(Buffer.from('late'), false), 'closed');
});

t.test('WebSocketListener: passes the upgrade request to the script, which may decide asynchronously', async (t) => {
  const { script, port } = await serving(t);
  script.authorize = (_request, done) => setImmediate(() => done({ accept: true }));
  await Client.open(port, '/?token=a%20b', { headers: { 'X-Thing': 'Yes' } });
  const [{ request }] = script.handshakes.all;
  t.equal(request.method, 'GET');
  t.equal(request.requestUri, '/?token=a%20b');
  t.equal(request.serverProtocol, 'HTTP/1.1');
  t.equal(request.host, `127.0.0.1:${port}`);
  const headers = new Map(request.headers);
  t.equal(headers.get('x-thing'), 'Yes');
  t.ok(headers.get('sec-websocket-key'));
});

t.test("WebSocketListener: rejects a handshake with the script's status and body", async (t) => {
  const { listeners, script, port } = await serving(t);
  script.authorize = (_request, done) => done({ accept: false, status: 403, body: 'no ticket' });
  await t.rejects(Client.open(port), { message: '403 no ticket' });
  script.authorize = (_request, done) => setImmediate(() => done({ accept: false, status: 429, body: 'later' }));
  await t.rejects(Client.open(port), { message: '429 later' });
  t.equal(listeners.count(), 0);
});

t.test('WebSocketListener: releases a client that disconnects during its handshake', async (t) => {
  const { listeners, script, port } = await serving(t, { maxConnections: 1 });
  let late = () => {};
  script.authorize = (_request, done) => {
    late = () => done({ accept: true });
  };
  const socket = await dial(port);
  socket.write(upgrade());
  await script.handshakes.first(1);
  socket.destroy();
  script.authorize = (_request, done) => done({ accept: true });
  await until(() =>
    Client.open(port).then(
      () => true,
      () => false,
    ),
  );
  late();
  await turn();
  t.equal(listeners.count(), 1, 'the late decision opens no connection');
});

t.test('WebSocketListener: responds with 503 if the script never decides on a handshake', async (t) => {
  const { script, clock, counts, port } = await serving(t, { idleTimeoutSeconds: 5 });
  script.authorize = () => {};
  const refused = t.rejects(Client.open(port), { message: /^503 The handshake timed out/ });
  await script.handshakes.first(1);
  await clock.advance(6000);
  await refused;
  t.equal(counts.get('drops_total:handshake_timeout'), 1);
});

t.test('WebSocketListener: upgrades only the configured path, and names it in errors', async (t) => {
  const { port } = await serving(t, { options: [{ name: 'path', value: '/chat' }] });
  await Client.open(port, '/chat?x=1');
  await t.rejects(Client.open(port, '/'), {
    message: /^404 No endpoint at \/: this listener serves WebSocket at \/chat/,
  });
  await t.rejects(Client.open(port, '/chat/x'), { message: /^404/ });
  t.match(await http(port, 'GET', '/x'), [404, /serves WebSocket at \/chat, HTTP at \/sse and \/chat\/sse\.$/m]);
  t.match(await http(port, 'POST', '/x'), [404, /No endpoint at \/x/]);
  t.match(await http(port, 'GET', '/chat'), [426, /upgrade request/]);
});

function http(port: number, method: string, path: string): Promise<[number, string]> {
  return new Promise((resolve, reject) => {
    request({ port, method, path, host: '127.0.0.1' }, (response) => {
      let body = '';
      response.on('data', (chunk) => {
        body += chunk;
      });
      response.on('end', () => resolve([response.statusCode ?? 0, body]));
    })
      .on('error', reject)
      .end();
  });
}

t.test('WebSocketListener: closes only the sender of an oversized message, with code 1009', async (t) => {
  const { script, counts, port } = await serving(t, { maxPayloadBytes: 1000 });
  const good = await Client.open(port);
  const bad = await Client.open(port);
  const worse = await Client.open(port);
  bad.socket.send('x'.repeat(1001));
  t.match(await bad.closed, { code: 1009, reason: 'message too large: over 1000 bytes' });
  worse.socket.send('x'.repeat(6 * 1024 * 1024));
  t.equal(
    (await worse.closed).code,
    IS_FALLBACK ? 1009 : 1006,
    'far above the limit, the engine closes the connection',
  );
  good.socket.send('y'.repeat(1000));
  const [{ text }] = await script.messages.first(1);
  t.equal(text.length, 1000);
  for (const { error } of script.closes.all)
    t.equal(error, '1009 message too large', 'the script receives the same error in both cases');
  t.equal(counts.get('drops_total:too_large'), 2);
});

t.test('WebSocketListener: closes a client that sends invalid UTF-8 and reports the cause to the script', async (t) => {
  const { script, counts, port } = await serving(t);
  const client = await Client.open(port);
  client.socket.send(Buffer.from([0xff]), { binary: false });
  t.equal((await script.closes.first(1))[0].error, '1007 invalid UTF-8');
  t.strictSame(script.messages.all, []);
  t.equal(counts.get('drops_total:invalid_utf8'), 1);
});

t.test('WebSocketListener: rejects and counts connections over maxConnections', async (t) => {
  const { script, counts, port } = await serving(t, { maxConnections: 2 });
  const first = await Client.open(port);
  await Client.open(port);
  await t.rejects(Client.open(port), { message: /^503 This server is full: the limit is 2 connections/ });
  t.equal(counts.get('drops_total:connection_limit'), 1);
  first.socket.close();
  await script.closes.first(1);
  await Client.open(port);
});

t.test('WebSocketListener: sends the close code and reason after earlier messages', async (t) => {
  const { script, port } = await serving(t);
  const client = await Client.open(port);
  const [{ connection }] = script.handshakes.all;
  connection.send(Buffer.from('last words'), false);
  connection.close(4001, `\ud83d${'é'.repeat(100)}`);
  t.equal(connection.isOpen, false, 'the connection is immediately closed for sending');
  t.strictSame(script.closes.all, [], 'the close callback is deferred');
  t.strictSame(await client.closed, { code: 4001, reason: `\ufffd${'é'.repeat(60)}` });
  t.strictSame(client.received.all, ['last words']);
  t.equal(script.closes.all[0].error, null);
});

t.test('WebSocketListener: lets the caller reuse a buffer immediately after sending', async (t) => {
  const { script, port } = await serving(t);
  const client = await Client.open(port);
  const [{ connection }] = script.handshakes.all;
  const reusedBuffer = Buffer.from('first');
  connection.send(reusedBuffer, false);
  reusedBuffer.write('xxxxx');
  connection.deliver(reusedBuffer, false);
  reusedBuffer.write('yyyyy');
  script.message = () => {
    connection.send(reusedBuffer, false);
    reusedBuffer.write('zzzzz');
  };
  client.socket.send('now');
  t.strictSame(await client.received.first(3), ['first', 'xxxxx', 'yyyyy']);
});

t.test('WebSocketListener: replaces a reserved or invalid close code with 1000', async (t) => {
  const { script, port } = await serving(t);
  for (const code of [1006, 42, 5000]) {
    const client = await Client.open(port);
    script.handshakes.all.at(-1)?.connection.close(code);
    t.equal((await client.closed).code, 1000);
  }
});

t.test('WebSocketListener: reports a broken connection as an abnormal closure', async (t) => {
  const { script, port } = await serving(t);
  const client = await Client.open(port);
  client.socket.terminate();
  const [{ error }] = await script.closes.first(1);
  t.equal(error, '1006 abnormal closure');
});

t.test('WebSocketListener: closes an idle client and keeps one that answers pings', async (t) => {
  for (const seconds of [1, 60, 5000]) {
    const { listeners, script, clock } = setup();
    const { port } = await listeners.listenWebSocket({ ...CONFIG, idleTimeoutSeconds: seconds }, script);
    const alive = await Client.open(port);
    const dead = await Client.open(port, '/', { autoPong: false });
    const pinged = new Promise((resolve) => alive.socket.once('ping', resolve));
    await clock.advance(seconds * 500);
    await pinged;
    alive.socket.ping();
    await new Promise((resolve) => alive.socket.once('pong', resolve));
    t.equal(listeners.count(), 2);
    await clock.advance(seconds * 650);
    t.match(await dead.closed, { code: 1001, reason: 'idle timeout' });
    t.equal(script.closes.all[0].error, 'idle timeout');
    t.equal(listeners.count(), 1, `with ${seconds} s`);
    listeners.close();
  }
});

t.test('WebSocketListener: keeps an idle client if the idle timeout is disabled', async (t) => {
  const { listeners, clock, port } = await serving(t, { idleTimeoutSeconds: 0 });
  await Client.open(port, '/', { autoPong: false });
  await clock.advance(1_000_000);
  t.equal(listeners.count(), 1);
});

t.test('WebSocketListener: buffers messages while paused and delivers them in order on resume', async (t) => {
  const { script, port } = await serving(t);
  const client = await Client.open(port);
  const [{ connection }] = script.handshakes.all;
  connection.pause();
  for (let i = 0; i < 10; i++) client.socket.send(String(i));
  await new Promise((resolve) => {
    client.socket.ping();
    client.socket.once('pong', resolve);
  });
  t.strictSame(script.messages.all, []);
  connection.resume();
  client.socket.send('10');
  const messages = await script.messages.first(11);
  t.strictSame(
    messages.map(({ text }) => text),
    ['0', '1', '2', '3', '4', '5', '6', '7', '8', '9', '10'],
  );
});

t.test(
  'WebSocketListener: applies backpressure to a client that floods a paused connection, without loss',
  async (t) => {
    const { script, counts, port } = await serving(t, { maxBackpressureBytes: 65_536 });
    const client = await Client.open(port);
    const [{ connection }] = script.handshakes.all;
    connection.pause();
    const text = 'x'.repeat(1000);
    // This far exceeds the inbound buffer and the kernel's socket buffers.
    const sent = 40_000;
    for (let i = 0; i < sent; i++) client.socket.send(text);
    for (let i = 0; i < 200; i++) await turn();
    t.ok(client.socket.bufferedAmount > 0, 'the client experiences backpressure');
    t.strictSame(script.messages.all, []);
    connection.resume();
    client.socket.close(1000);
    t.equal((await script.messages.first(sent)).length, sent);
    await script.closes.first(1);
    t.equal(counts.get('drops_total:unanswered'), 0);
  },
);

t.test('WebSocketListener: accepts a burst of 20,000 messages that each pause the connection', async (t) => {
  const { script, counts, clock, port } = await serving(t, { maxBackpressureBytes: 65_536 });
  const client = await Client.open(port);
  const take = script.message.bind(script);
  let taken = 0;
  script.message = (connection, data, binary) => {
    take(connection, data, binary);
    connection.pause();
    if (++taken % 50 === 0) setImmediate(() => connection.resume());
    else connection.resume();
  };
  // This is 20 MB, of which each tick reads as much as the kernel has buffered.
  const sent = 20_000;
  for (let i = 0; i < sent; i++) client.socket.send('x'.repeat(1000));
  await repeatUntil(async () => {
    await clock.advance(1);
    await turn();
    return taken >= sent || script.closes.all.length > 0;
  });
  t.equal(taken, sent);
  t.equal(counts.get('drops_total:unanswered'), 0);
});

t.test('WebSocketListener: closes a client that floods a paused connection and never reads', async (t) => {
  const { script, counts, port } = await serving(t, { maxBackpressureBytes: 65_536 });
  const client = await Client.open(port);
  const [{ connection }] = script.handshakes.all;
  connection.pause();
  // Partial sends resume reading, so pausing cannot hold back this client.
  client.socket.pause();
  const echo = Buffer.alloc(60_000);
  const flood = setInterval(() => {
    connection.send(echo, true);
    for (let i = 0; i < 2000; i++) client.socket.send('x'.repeat(500));
  }, 1);
  t.teardown(() => clearInterval(flood));
  const [{ error }] = await script.closes.first(1);
  t.match(
    error,
    /the client sent messages faster than they could be processed; wait for responses before sending more|slow consumer/,
  );
  t.equal(counts.get('drops_total:unanswered') + counts.get('drops_total:slow_consumer'), 1);
});

t.test('WebSocketListener: closes a client that floods it with pings or pongs', async (t) => {
  const { script, counts, port } = await serving(t);
  for (const opcode of [0x89, 0x8a]) {
    const client = await Client.open(port);
    const closed = script.closes.first(opcode - 0x88);
    const frame = Buffer.from([opcode, 0x80, 0, 0, 0, 0]);
    const { _socket: socket } = client.socket as unknown as { _socket: Socket };
    socket.write(Buffer.concat(Array<Buffer>(20_000).fill(frame)));
    t.match((await closed).at(-1), { error: 'the client sent too many ping or pong frames at once' });
  }
  t.equal(counts.get('drops_total:control_frames'), 2);
});

t.test('WebSocketListener: resets the ping limit at each idle sweep', async (t) => {
  const { script, clock, port } = await serving(t);
  const client = await Client.open(port);
  for (let round = 1; round <= 12; round++) {
    // After each sweep, a message arrives before the pings and is the first activity.
    await clock.advance(6000);
    for (const text of ['before', 'after']) {
      client.socket.send(text);
      for (let i = 0; i < 50; i++) client.socket.ping();
    }
    await script.messages.first(2 * round);
  }
  t.strictSame(script.closes.all, []);
});

t.test('WebSocketListener: names the port or address in the error if it cannot listen', async (t) => {
  const port = await claimPort();
  const config = { ...CONFIG, port };
  const one = setup();
  const two = setup();
  t.teardown(() => {
    one.listeners.close();
    two.listeners.close();
  });
  await one.listeners.listenWebSocket(config, one.script);
  await t.rejects(two.listeners.listenWebSocket(config, two.script), {
    message: `cannot listen on 127.0.0.1:${port}: address already in use`,
  });
  await t.rejects(two.listeners.listenWebSocket({ ...config, bind: '192.0.2.1' }, two.script), {
    message: /this machine has no address 192\.0\.2\.1/,
  });
});

t.test('WebSocketListener: shares a port if all listeners enable sharing', async (t) => {
  const port = await claimPort();
  const config = { ...CONFIG, port };
  const one = setup(true);
  const two = setup(true);
  t.teardown(() => {
    one.listeners.close();
    two.listeners.close();
  });
  await one.listeners.listenWebSocket(config, one.script);
  await two.listeners.listenWebSocket(config, two.script);
  for (let i = 0; i < 40; i++) await Client.open(port);
  t.equal(one.listeners.count() + two.listeners.count(), 40);
});

t.test('WebSocketListener: closes clients gradually with 1012 and rejects new ones during a drain', async (t) => {
  const { listeners, clock, unsubscribed, port } = await serving(t, { port: await claimPort() });
  const clients: Client[] = [];
  for (let i = 0; i < 10; i++) clients.push(await Client.open(port));
  const others = Array.from({ length: 10 }, () => ({
    ended: 0,
    end() {
      this.ended++;
    },
  }));
  const endedOthers = () => others.reduce((sum, { ended }) => sum + ended, 0);
  const drained = listeners.drain(10, others);
  await t.rejects(Client.open(port), { code: 'ECONNREFUSED' });
  await clock.advance(5000);
  const closed = new Set(unsubscribed).size + endedOthers();
  t.equal(closed, 10, 'half of all clients, including those of other ports, are closed at half time');
  await clock.advance(5100);
  await drained;
  t.equal(listeners.count(), 0);
  t.equal(endedOthers(), 10);
  t.equal(new Set(unsubscribed).size, 10, 'drained clients are unsubscribed');
  for (const client of clients) t.match(await client.closed, { code: 1012, reason: 'service restart' });
});

t.test('WebSocketListener: rejects pending handshakes with 503 during a drain', async (t) => {
  const { listeners, script, port } = await serving(t);
  script.authorize = () => {};
  const refused = t.rejects(Client.open(port), { message: /^503 This node is leaving/ });
  await script.handshakes.first(1);
  await listeners.drain(0);
  await refused;
});

t.test('WebSocketListener: can be garbage-collected after the listeners closes', async (t) => {
  const begin = async () => {
    const { listeners, script } = setup();
    const { port } = await listeners.listenWebSocket(CONFIG, script);
    const client = await Client.open(port);
    listeners.close();
    await client.closed;
    return new WeakRef(script);
  };
  t.ok(await isCollected(await begin()));
});
