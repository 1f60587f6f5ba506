import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import { FaultProxy } from '../../processes/fault-proxy.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';

/** Starts an echo server behind a proxy. */
async function setUp(t: Test): Promise<{ proxy: FaultProxy; dial: () => Promise<Socket>; received: () => string }> {
  let received = '';
  const echo = createServer((socket) => {
    socket.on('error', () => {});
    socket.on('data', (bytes) => {
      received += bytes.toString();
      socket.write(bytes);
    });
  });
  await new Promise<void>((resolve) => echo.listen(0, '127.0.0.1', resolve));
  const proxy = new FaultProxy(await claimPort(), (echo.address() as AddressInfo).port);
  await proxy.open();
  const sockets: Socket[] = [];
  t.teardown(async () => {
    for (const socket of sockets) socket.destroy();
    await proxy.close();
    echo.close();
  });
  const dial = async (): Promise<Socket> => {
    const [host, port] = proxy.address.split(':');
    const socket = createConnection(Number(port), host);
    socket.on('error', () => {});
    sockets.push(socket);
    await once(socket, 'connect');
    return socket;
  };
  return { proxy, dial, received: () => received };
}

/** Resolves when the socket closes. `once` would reject on a reset. */
function closed(socket: Socket): Promise<void> {
  return new Promise((resolve) => socket.once('close', () => resolve()));
}

async function roundTrip(socket: Socket, text: string): Promise<string> {
  socket.write(text);
  const [answer] = (await once(socket, 'data')) as [Buffer];
  return answer.toString();
}

t.test('Fault proxy: forwards bytes in both directions', async (t) => {
  const { proxy, dial } = await setUp(t);
  const socket = await dial();
  t.equal(await roundTrip(socket, 'one'), 'one');
  t.equal(proxy.size, 1);
});

t.test('Fault proxy: a delay holds bytes for the round trip, and keeps their order when it is removed', async (t) => {
  const { proxy, dial, received } = await setUp(t);
  const socket = await dial();
  proxy.delay(40);
  const sentAt = performance.now();
  await roundTrip(socket, 'one');
  t.ok(performance.now() - sentAt >= 40);
  socket.setNoDelay().write('two');
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
  proxy.delay(0);
  socket.end('three');
  await until(() => received().length === 11);
  t.equal(received(), 'onetwothree');
});

t.test('Fault proxy: cut resets open and new connections until it is healed', async (t) => {
  const { proxy, dial } = await setUp(t);
  const socket = await dial();
  await roundTrip(socket, 'one');
  const ended = closed(socket);
  proxy.cut();
  await ended;
  await dial().then(closed, (error: Error) => t.match(error, { code: 'ECONNRESET' }));
  t.equal(proxy.size, 0);
  proxy.heal();
  t.equal(await roundTrip(await dial(), 'two'), 'two');
});

t.test('Fault proxy: reset closes open connections and accepts new ones', async (t) => {
  const { proxy, dial } = await setUp(t);
  const socket = await dial();
  await roundTrip(socket, 'one');
  const ended = closed(socket);
  proxy.reset();
  await ended;
  t.equal(await roundTrip(await dial(), 'two'), 'two');
});

t.test('Fault proxy: close frees the port until the proxy is reopened', async (t) => {
  const { proxy, dial } = await setUp(t);
  const socket = await dial();
  await roundTrip(socket, 'one');
  const ended = closed(socket);
  await Promise.all([proxy.close(), ended]);
  await t.rejects(dial(), { code: 'ECONNREFUSED' });
  await proxy.open();
  t.equal(await roundTrip(await dial(), 'two'), 'two');
});

t.test('Fault proxy: an outbound block passes inbound bytes and releases held bytes when healed', async (t) => {
  const { proxy, dial, received } = await setUp(t);
  const socket = await dial();
  await roundTrip(socket, 'one');
  proxy.block('out');
  let answered = false;
  socket.on('data', () => {
    answered = true;
  });
  socket.write('two');
  // Once a second connection's bytes have arrived, the first connection's response would have arrived too.
  const other = await dial();
  other.write('three');
  await until(() => received().includes('two') && received().includes('three'));
  t.notOk(answered);
  const late = once(socket, 'data');
  proxy.heal();
  t.equal(String((await late)[0]), 'two');
});

t.test('Fault proxy: an inbound block holds the bytes of open and new connections', async (t) => {
  const { proxy, dial, received } = await setUp(t);
  const socket = await dial();
  await roundTrip(socket, 'one');
  proxy.block('in');
  socket.write('two');
  const other = await dial();
  other.write('three');
  for (let i = 0; i < 50; i++) await new Promise((r) => setImmediate(r));
  t.equal(received(), 'one');
  const late = once(socket, 'data');
  proxy.heal();
  t.equal(String((await late)[0]), 'two');
});
