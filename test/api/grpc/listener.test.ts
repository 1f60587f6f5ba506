import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import t from 'tap';
import { live } from '../live.js';
import { RawHttp } from '../live-raw.js';

t.test('gRPC listener: detects the protocol when the first bytes arrive one at a time', async (t) => {
  const { api } = await live(t);
  const client = await RawHttp.open(api.grpcPort);
  t.teardown(() => client.close());
  for (const byte of 'GET /nothing HTTP/1.1\r\nHost: localhost\r\n\r\n') {
    await new Promise((resolve) => client.socket.write(byte, resolve));
    await new Promise(setImmediate);
  }
  t.match(await client.answer(), { status: 404 }, 'serves HTTP/1.1 for CONNMIX clients');

  const slow = connect({ port: api.grpcPort, host: '127.0.0.1', noDelay: true });
  await once(slow, 'connect');
  slow.write('P');
  await new Promise(setImmediate);
  slow.write('R');
  await new Promise(setImmediate);
  slow.write('I * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0');
  const [settings] = (await once(slow, 'data')) as [Buffer];
  t.equal(settings[3], 4, 'responds to the HTTP/2 preface with a SETTINGS frame');
  slow.destroy();
});

t.test('gRPC listener: keeps serving after a client disconnects during protocol detection', async (t) => {
  const { api } = await live(t);
  for (const start of ['', 'P', 'PR']) {
    const client = connect({ port: api.grpcPort, host: '127.0.0.1', allowHalfOpen: true }).resume();
    client.end(start);
    await once(client, 'close');
  }
  const other = connectHttp2(`http://127.0.0.1:${api.grpcPort}`);
  await once(other, 'connect');
  t.equal(other.destroyed, false);
  other.destroy();
});
