import { request } from 'node:http';
import type { Socket } from 'node:net';
import t from 'tap';
import { WebSocketConnection } from '../../../src/gateway/websocket/connection.js';
import { isCollected } from '../../collected.js';
import { claimPort } from '../../ports.js';
import { upgrade } from '../../raw-web-socket.js';
import { Client, CONFIG, dial, serving, setup, turn } from '../harness.js';

t.test('text and binary arrive byte for byte in both directions', async (t) => {
  const { script, counts, port } = await serving(t);
  const client = await Client.open(port);
  client.socket.send('hé');
  client.socket.send(Buffer.from([0, 255, 10]));
  const messages = await script.messages.first(2);
  t.same(
    messages.map(({ text, binary }) => [text, binary]),
    [
      [Buffer.from('hé').toString('latin1'), false],
      ['\x00\xff\n', true],
    ],
  );
  const { connection } = messages[0];
  t.equal(connection.send(Buffer.from('back'), false), 'sent');
  t.equal(connection.send(Buffer.from([1, 254]), true), 'sent');
  t.same(await client.received.first(2), ['back', 'b:\x01\xfe']);
  await turn();
  t.equal(counts.get('messages_received_total:websocket'), 2);
});

t.test('a connection is found by its id while it is open', async (t) => {
  const { gateway, script, port } = await serving(t);
  const client = await Client.open(port);
  const [{ connection }] = await script.handshakes.first(1);
  await turn();
  t.match(connection.id, /^[0-9]{10,19}$/);
  t.equal(gateway.connection(connection.id), connection);
  t.equal(gateway.count(), 1);
  t.equal(gateway.counts().get('websocket'), 1);
  t.match(connection.remoteAddress, /^127\.0\.0\.1:/);
  client.socket.close(1000);
  const [{ error }] = await script.closes.first(1);
  t.equal(error, null, 'a clean close has no error');
  t.equal(gateway.connection(connection.id), undefined);
  t.equal(gateway.count(), 0);
  t.equal(connection.isOpen, false);
  t.equal(connection.send(Buffer.from('late'), false), 'closed');
});

t.test('the script sees the whole upgrade request and may decide later', async (t) => {
  const { script, port } = await serving(t);
  script.judge = (_request, done) => setImmediate(() => done({ accept: true }));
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

t.test('a connection that was let in later stays open, whatever memory is taken when it opens', async (t) => {
  const { script, port } = await serving(t);
  script.judge = (_request, done) => setImmediate(() => done({ accept: true }));
  const { opened } = WebSocketConnection.prototype;
  const taken: Buffer[] = [];
  t.intercept(WebSocketConnection.prototype, 'opened', {
    value(this: WebSocketConnection, ...args: Parameters<typeof opened>) {
      // 0x10 is what stands for "close when answered" in the state of a response.
      for (let size = 8; size < 400; size += 8) taken.push(Buffer.allocUnsafeSlow(size).fill(0x10));
      opened.apply(this, args);
    },
  });
  for (let i = 0; i < 10; i++) {
    const client = await Client.open(port);
    client.socket.send('hello');
    await Promise.race([script.messages.first(i + 1), script.closes.first(1)]);
  }
  t.same(script.closes.all, []);
});

t.test('a refused handshake is answered with the status and body of the script', async (t) => {
  const { gateway, script, port } = await serving(t);
  script.judge = (_request, done) => done({ accept: false, status: 403, body: 'no ticket' });
  await t.rejects(Client.open(port), { message: '403 no ticket' });
  script.judge = (_request, done) => setImmediate(() => done({ accept: false, status: 429, body: 'later' }));
  await t.rejects(Client.open(port), { message: '429 later' });
  t.equal(gateway.count(), 0);
});

t.test('a client that leaves during its handshake is forgotten', async (t) => {
  const { gateway, script, port } = await serving(t, { maxConnections: 1 });
  let late = () => {};
  script.judge = (_request, done) => {
    late = () => done({ accept: true });
  };
  const socket = await dial(port);
  socket.write(upgrade());
  await script.handshakes.first(1);
  socket.destroy();
  script.judge = (_request, done) => done({ accept: true });
  let client: Client | null = null;
  while (!client) client = await Client.open(port).catch(() => null);
  late();
  await turn();
  t.equal(gateway.count(), 1, 'the late answer opens nothing');
});

t.test('a handshake that the script never answers ends with 503', async (t) => {
  const { script, clock, counts, port } = await serving(t, { idleTimeoutSeconds: 5 });
  script.judge = () => {};
  const refused = t.rejects(Client.open(port), { message: /^503 The handshake was not answered in time/ });
  await script.handshakes.first(1);
  await clock.advance(6000);
  await refused;
  t.equal(counts.get('drops_total:handshake_timeout'), 1);
});

t.test('only the configured path upgrades; everything else is told where to go', async (t) => {
  const { port } = await serving(t, { options: [{ name: 'path', value: '/chat' }] });
  await Client.open(port, '/chat?x=1');
  await t.rejects(Client.open(port, '/'), { message: /^404 Nothing is at \/: this server speaks WebSocket at \/chat/ });
  await t.rejects(Client.open(port, '/chat/x'), { message: /^404/ });
  t.match(await http(port, 'GET', '/x'), [404, /speaks WebSocket at \/chat, HTTP at \/sse\.$/m]);
  t.match(await http(port, 'POST', '/x'), [404, /Nothing is at \/x/]);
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

t.test('an oversize message closes that client with 1009, and only that client', async (t) => {
  const { script, counts, port } = await serving(t, { maxPayloadBytes: 1000 });
  const good = await Client.open(port);
  const bad = await Client.open(port);
  const worse = await Client.open(port);
  bad.socket.send('x'.repeat(1001));
  t.match(await bad.closed, { code: 1009, reason: 'message too large: over 1000 bytes' });
  worse.socket.send('x'.repeat(6 * 1024 * 1024));
  t.equal((await worse.closed).code, 1006, 'far beyond, the library closes without a word');
  good.socket.send('y'.repeat(1000));
  const [{ text }] = await script.messages.first(1);
  t.equal(text.length, 1000);
  for (const { error } of script.closes.all)
    t.equal(error, '1009 message too large', 'the script is told all the same');
  t.equal(counts.get('drops_total:too_large'), 2);
});

t.test('text that is no UTF-8 closes its client, and the script hears why', async (t) => {
  const { script, counts, port } = await serving(t);
  const client = await Client.open(port);
  client.socket.send(Buffer.from([0xff]), { binary: false });
  t.equal((await script.closes.first(1))[0].error, '1007 invalid UTF-8');
  t.same(script.messages.all, []);
  t.equal(counts.get('drops_total:invalid_utf8'), 1);
});

t.test('one connection more than allowed is refused, and counted', async (t) => {
  const { script, counts, port } = await serving(t, { maxConnections: 2 });
  const first = await Client.open(port);
  await Client.open(port);
  await t.rejects(Client.open(port), { message: /^503 This server is full: it takes 2 connections/ });
  t.equal(counts.get('drops_total:connection_limit'), 1);
  first.socket.close();
  await script.closes.first(1);
  await Client.open(port);
});

t.test('close tells the client code and reason after everything that was sent before', async (t) => {
  const { script, port } = await serving(t);
  const client = await Client.open(port);
  const [{ connection }] = script.handshakes.all;
  connection.send(Buffer.from('last words'), false);
  connection.close(4001, `\ud83d${'é'.repeat(100)}`);
  t.equal(connection.isOpen, false, 'closed at once for senders');
  t.same(script.closes.all, [], 'but the script is told after its own call');
  t.same(await client.closed, { code: 4001, reason: `\ufffd${'é'.repeat(60)}` });
  t.same(client.received.all, ['last words']);
  t.equal(script.closes.all[0].error, null);
});

t.test('what is sent may be lent: the caller can use the memory again at once', async (t) => {
  const { script, port } = await serving(t);
  const client = await Client.open(port);
  const [{ connection }] = script.handshakes.all;
  const lent = Buffer.from('first');
  connection.send(lent, false);
  lent.write('xxxxx');
  connection.deliver(lent, false);
  lent.write('yyyyy');
  script.message = () => {
    connection.send(lent, false);
    lent.write('zzzzz');
  };
  client.socket.send('now');
  t.same(await client.received.first(3), ['first', 'xxxxx', 'yyyyy']);
});

t.test('a close code that must not travel becomes 1000', async (t) => {
  const { script, port } = await serving(t);
  for (const code of [1006, 42, 5000]) {
    const client = await Client.open(port);
    script.handshakes.all.at(-1)?.connection.close(code);
    t.equal((await client.closed).code, 1000);
  }
});

t.test('a connection that breaks is an abnormal closure', async (t) => {
  const { script, port } = await serving(t);
  const client = await Client.open(port);
  client.socket.terminate();
  const [{ error }] = await script.closes.first(1);
  t.equal(error, '1006 abnormal closure');
});

t.test('a client that is silent for the whole timeout is closed; one that answers pings stays', async (t) => {
  for (const seconds of [1, 60, 5000]) {
    const { gateway, script, clock } = setup();
    const { port } = await gateway.listenWebSocket({ ...CONFIG, idleTimeoutSeconds: seconds }, script);
    const alive = await Client.open(port);
    const dead = await Client.open(port, '/', { autoPong: false });
    const pinged = new Promise((resolve) => alive.socket.once('ping', resolve));
    await clock.advance(seconds * 500);
    await pinged;
    alive.socket.ping();
    await new Promise((resolve) => alive.socket.once('pong', resolve));
    t.equal(gateway.count(), 2);
    await clock.advance(seconds * 650);
    t.match(await dead.closed, { code: 1001, reason: 'idle timeout' });
    t.equal(script.closes.all[0].error, 'idle timeout');
    t.equal(gateway.count(), 1, `with ${seconds} s`);
    gateway.close();
  }
});

t.test('without an idle timeout a silent client stays', async (t) => {
  const { gateway, clock, port } = await serving(t, { idleTimeoutSeconds: 0 });
  await Client.open(port, '/', { autoPong: false });
  await clock.advance(1_000_000);
  t.equal(gateway.count(), 1);
});

t.test('a paused connection keeps what arrives, in order, and hands it over when resumed', async (t) => {
  const { script, port } = await serving(t);
  const client = await Client.open(port);
  const [{ connection }] = script.handshakes.all;
  connection.pause();
  for (let i = 0; i < 10; i++) client.socket.send(String(i));
  await new Promise((resolve) => {
    client.socket.ping();
    client.socket.once('pong', resolve);
  });
  t.same(script.messages.all, []);
  connection.resume();
  client.socket.send('10');
  const messages = await script.messages.first(11);
  t.same(
    messages.map(({ text }) => text),
    ['0', '1', '2', '3', '4', '5', '6', '7', '8', '9', '10'],
  );
});

t.test('a client that floods a paused connection is not read on, and loses nothing', async (t) => {
  const { script, counts, port } = await serving(t, { maxBackpressureBytes: 65_536 });
  const client = await Client.open(port);
  const [{ connection }] = script.handshakes.all;
  connection.pause();
  const text = 'x'.repeat(1000);
  // Far more than is held and than the kernel takes of a client that is not read.
  const sent = 40_000;
  for (let i = 0; i < sent; i++) client.socket.send(text);
  for (let i = 0; i < 200; i++) await turn();
  t.ok(client.socket.bufferedAmount > 0, 'the client is held up');
  t.same(script.messages.all, []);
  connection.resume();
  client.socket.close(1000);
  t.equal((await script.messages.first(sent)).length, sent);
  await script.closes.first(1);
  t.equal(counts.get('drops_total:unanswered'), 0);
});

t.test('a client may send thousands of messages at once, though each is waited for', async (t) => {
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
  // Twenty megabytes, of which one turn brings what the kernel has.
  const sent = 20_000;
  for (let i = 0; i < sent; i++) client.socket.send('x'.repeat(1000));
  while (taken < sent && script.closes.all.length === 0) await clock.advance(1);
  t.equal(taken, sent);
  t.equal(counts.get('drops_total:unanswered'), 0);
});

t.test('more tiny messages in one read than a client has use for close it with 1008', async (t) => {
  const { script, counts, port } = await serving(t, { maxBackpressureBytes: 65_536 });
  const client = await Client.open(port);
  const [{ connection }] = script.handshakes.all;
  connection.pause();
  // Sends that the kernel does not take restart reading; a client that floods and does not read is given up.
  client.socket.pause();
  const echo = Buffer.alloc(60_000);
  const flood = setInterval(() => {
    connection.send(echo, true);
    for (let i = 0; i < 2000; i++) client.socket.send('x'.repeat(500));
  }, 1);
  t.teardown(() => clearInterval(flood));
  const [{ error }] = await script.closes.first(1);
  t.match(error, /too many unanswered messages|slow consumer/);
  t.equal(counts.get('drops_total:unanswered') + counts.get('drops_total:slow_consumer'), 1);
});

t.test('a flood of pings or pongs closes its client, and is not handled to its end', async (t) => {
  const { script, counts, port } = await serving(t);
  for (const opcode of [0x89, 0x8a]) {
    const client = await Client.open(port);
    const closed = script.closes.first(opcode - 0x88);
    const frame = Buffer.from([opcode, 0x80, 0, 0, 0, 0]);
    const { _socket: socket } = client.socket as unknown as { _socket: Socket };
    socket.write(Buffer.concat(Array<Buffer>(20_000).fill(frame)));
    t.match((await closed).at(-1), { error: 'too many pings' });
  }
  t.equal(counts.get('drops_total:control_frames'), 2);
});

t.test('a client that pings now and then between its messages may do so for ever', async (t) => {
  const { script, clock, port } = await serving(t);
  const client = await Client.open(port);
  for (let round = 1; round <= 12; round++) {
    // A sweep, and then a message before the pings: the client has been heard of when they come.
    await clock.advance(6000);
    for (const text of ['before', 'after']) {
      client.socket.send(text);
      for (let i = 0; i < 50; i++) client.socket.ping();
    }
    await script.messages.first(2 * round);
  }
  t.same(script.closes.all, []);
});

t.test('a taken port is an error that names it; sharing must be asked for', async (t) => {
  const port = await claimPort();
  const config = { ...CONFIG, port };
  const one = setup();
  const two = setup();
  t.teardown(() => {
    one.gateway.close();
    two.gateway.close();
  });
  await one.gateway.listenWebSocket(config, one.script);
  await t.rejects(two.gateway.listenWebSocket(config, two.script), {
    message: `port ${port} on 127.0.0.1 is taken by another process. Free it, or set another`,
  });
  await t.rejects(two.gateway.listenWebSocket({ ...config, bind: '192.0.2.1' }, two.script), {
    message: /this machine has no address 192\.0\.2\.1/,
  });
});

t.test('several processes may share one port when all of them ask for it', async (t) => {
  const port = await claimPort();
  const config = { ...CONFIG, port };
  const one = setup(true);
  const two = setup(true);
  t.teardown(() => {
    one.gateway.close();
    two.gateway.close();
  });
  await one.gateway.listenWebSocket(config, one.script);
  await two.gateway.listenWebSocket(config, two.script);
  for (let i = 0; i < 40; i++) await Client.open(port);
  t.equal(one.gateway.count() + two.gateway.count(), 40);
});

t.test('draining closes everybody with 1012, spread over the time, and lets nobody in', async (t) => {
  const { gateway, clock, unsubscribed, port } = await serving(t);
  const clients: Client[] = [];
  for (let i = 0; i < 10; i++) clients.push(await Client.open(port));
  const others = Array.from({ length: 10 }, () => ({
    ended: 0,
    end() {
      this.ended++;
    },
  }));
  const endedOthers = () => others.reduce((sum, { ended }) => sum + ended, 0);
  const drained = gateway.drain(10, others);
  await t.rejects(Client.open(port), { code: 'ECONNREFUSED' });
  await clock.advance(5000);
  const closed = new Set(unsubscribed).size + endedOthers();
  t.equal(closed, 10, 'half of them after half of the time, those of other ports included');
  await clock.advance(5100);
  await drained;
  t.equal(gateway.count(), 0);
  t.equal(endedOthers(), 10);
  t.equal(
    new Set(unsubscribed).size,
    10,
    'and takes them off their channels, so that no publish fails because of them',
  );
  for (const client of clients) t.match(await client.closed, { code: 1012, reason: 'service restart' });
});

t.test('who waits for the word of the script when the node drains is sent elsewhere', async (t) => {
  const { gateway, script, port } = await serving(t);
  script.judge = () => {};
  const refused = t.rejects(Client.open(port), { message: /^503 This node is leaving/ });
  await script.handshakes.first(1);
  await gateway.drain(0);
  await refused;
});

t.test('the library keeps nothing of a gateway that was closed', async (t) => {
  const begin = async () => {
    const { gateway, script } = setup();
    const { port } = await gateway.listenWebSocket(CONFIG, script);
    const client = await Client.open(port);
    gateway.close();
    await client.closed;
    return new WeakRef(script);
  };
  t.ok(await isCollected(await begin()));
});
