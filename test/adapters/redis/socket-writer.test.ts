/** Real sockets: what counts is that nothing is lost or overtaken past the queue of Node.js, in any of its versions. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import t, { type Test } from 'tap';
import { SocketWriter } from '../../../src/adapters/redis/socket-writer.js';
import { until } from '../../until.js';

/** No socket's buffers hold so much. */
const MUCH = 16 << 20;
const fixture = (name: string): Buffer =>
  readFileSync(new URL(`../../api/fixtures/first.${name}.pem`, import.meta.url));

/** Both ends of a connection. What comes to `client` is not read yet. */
async function pair(t: Test, isTls = false): Promise<{ server: Socket; client: Socket; errors: Error[] }> {
  const options = { allowHalfOpen: true, cert: fixture('cert'), key: fixture('key') };
  // Who does not read hears of a connection's end from its writes.
  const listener = isTls ? createTlsServer(options) : createServer({ ...options, pauseOnConnect: true });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  const { port } = listener.address() as AddressInfo;
  const client = isTls ? connectTls({ port, rejectUnauthorized: false }) : connect(port);
  const [server] = (await once(listener, isTls ? 'secureConnection' : 'connection')) as [Socket];
  const errors: Error[] = [];
  for (const socket of [server, client]) socket.on('error', (error) => errors.push(error));
  t.teardown(() => {
    for (const one of [client, server]) one.destroy();
    listener.close();
  });
  return { server, client, errors };
}

const closed = (socket: Socket): Promise<void> => new Promise((resolve) => socket.once('close', () => resolve()));

/** Numbers in a row, so that what is lost or in the wrong place shows. */
function numbers(from: number, bytes: number): Buffer {
  return Buffer.from(Uint32Array.from({ length: bytes / 4 }, (_, at) => from / 4 + at).buffer);
}

/** All that comes until the other side ends. */
async function whole(client: Socket): Promise<Buffer> {
  const pieces: Buffer[] = [];
  for await (const piece of client) pieces.push(piece);
  return Buffer.concat(pieces);
}

for (const isTls of [false, true]) {
  t.test(
    `${isTls ? 'with' : 'without'} TLS a client that reads late gets all in order, and then the end`,
    async (t) => {
      const { server, client, errors } = await pair(t, isTls);
      const writer = new SocketWriter(server);
      let sent = 0;
      const send = (bytes: number): void => {
        writer.writeNow(numbers(sent, bytes));
        sent += bytes;
      };
      send(4);
      if (!isTls) t.equal(writer.waiting, 0, 'what is taken at once does not wait');
      send(MUCH);
      t.ok(writer.waiting >= MUCH);
      for (let i = 0; i < 10; i++) send(1024);
      const all = whole(client);
      await until(() => writer.waiting === 0);
      for (let i = 0; i < 10; i++) send(1024);
      send(MUCH);
      server.end();
      t.ok((await all).equals(numbers(0, sent)));
      t.same(errors, []);
    },
  );
}

t.test('the end comes behind what went past the queue, also where the client has ended before', async (t) => {
  const { server, client, errors } = await pair(t);
  client.end();
  await once(server.resume(), 'end');
  const writer = new SocketWriter(server);
  writer.writeNow(numbers(0, MUCH));
  server.end();
  t.ok((await whole(client)).equals(numbers(0, MUCH)));
  t.same(errors, []);
});

t.test('a client that resets its connection while bytes wait closes the socket', async (t) => {
  const { server, client, errors } = await pair(t);
  const writer = new SocketWriter(server);
  writer.writeNow(numbers(0, MUCH));
  client.resetAndDestroy();
  await closed(server);
  writer.writeNow(numbers(0, 4));
  t.match(errors, [{ code: /^(EPIPE|ECONNRESET)$/ }]);
});

t.test('a write that finds the client gone closes the socket', async (t) => {
  const { server, client, errors } = await pair(t);
  const writer = new SocketWriter(server);
  client.resetAndDestroy();
  await until(() => {
    writer.writeNow(numbers(0, 4));
    return server.destroyed;
  });
  await closed(server);
  t.match(errors, [{ code: /^(EPIPE|ECONNRESET)$/ }]);
});

t.test('a socket that is destroyed while bytes wait, and written to after that, closes without an error', async (t) => {
  const { server, errors } = await pair(t);
  const writer = new SocketWriter(server);
  writer.writeNow(numbers(0, MUCH));
  server.destroy();
  writer.writeNow(numbers(0, 4));
  await closed(server);
  writer.writeNow(numbers(0, 4));
  t.same(errors, []);
});
