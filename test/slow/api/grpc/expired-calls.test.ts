/** A paused node reads many expired calls at once, which can make Node.js reject new ones. */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import t from 'tap';
import { closed, PUBLISH, startCall } from '../../../api/grpc/raw-calls.js';
import { live } from '../../../api/live.js';
import { turn } from '../../../listeners/harness.js';

const EXPIRING_CALLS = 900;
const HEADERS = { ':method': 'POST', ':path': PUBLISH, 'content-type': 'application/grpc' };

t.test('gRPC resets: calls that expire during a pause do not close their connection', async (t) => {
  const { api, mesh } = await live(t);
  const socket = connect(api.grpcPort, '127.0.0.1').on('error', () => {});
  // The client's writes complete while the socket is corked, as they do while the kernel buffers them for a paused node.
  const link = new Duplex({
    read() {},
    write(bytes, _encoding, done) {
      socket.write(bytes);
      done();
    },
  });
  socket.on('data', (bytes) => link.push(bytes)).on('close', () => link.destroy());
  const session = connectHttp2('http://localhost', { createConnection: () => link }).on('error', () => {});
  t.teardown(() => socket.destroy());
  await closed(startCall(session, PUBLISH));

  for (const pause of [1, 2]) {
    // These calls stay open, because their requests are incomplete.
    const expiring = Array.from({ length: EXPIRING_CALLS }, () => session.request(HEADERS).on('error', () => {}));
    await closed(startCall(session, PUBLISH));
    socket.cork();
    for (const call of expiring) call.destroy(new Error('Deadline exceeded'));
    await Promise.all(expiring.map(closed));
    await turn();
    const later = Array.from({ length: 300 }, () => closed(startCall(session, PUBLISH)));
    await turn();
    socket.uncork();
    await Promise.all(later);
    t.notOk(session.closed || session.destroyed, `the connection survives pause ${pause}`);
    t.match(await once(startCall(session, PUBLISH).resume(), 'trailers'), { 0: { 'grpc-status': '0' } });
  }
  t.strictSame(mesh.warnings, []);
});
