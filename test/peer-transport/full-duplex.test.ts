import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { FullDuplex } from '../../src/peer-transport/full-duplex.js';

t.test('FullDuplex: HTTP/2 can write while the socket is shutting down after the peer has closed it', async (t) => {
  const server = createServer((peer) => peer.on('error', () => {}).once('data', () => peer.end()));
  t.teardown(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  await once(socket, 'connect');
  // The shutdown of a TLS socket takes several iterations of the event loop. This one stays pending.
  const shuttingDown = new Promise((resolve) => Object.assign(socket, { _final: resolve }));
  const session = connectHttp2('http://127.0.0.1', { createConnection: () => new FullDuplex(socket) });
  const closed = new Promise((resolve) => session.on('error', () => {}).on('close', resolve));
  await shuttingDown;
  await setImmediate();
  await setImmediate();
  session.ping(() => {});
  await closed;
  t.ok(socket.destroyed);
});
