/** A paused node reads many expired calls at once. Only Node.js 24 rejects some of them, so `test:smoke` includes this file. */
import { once } from 'node:events';
import { connect as connectHttp2, constants } from 'node:http2';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import t from 'tap';
import { RESET_LIMIT } from '../../../../src/api/grpc/connections.js';
import { closed, PUBLISH, startCall } from '../../../api/grpc/raw-calls.js';
import { live } from '../../../api/live.js';
import { turn } from '../../../listeners/harness.js';

const CALLS_PER_WAVE = RESET_LIMIT.burst * 0.09;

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
    socket.cork();
    for (let wave = 0; wave < 2; wave++) {
      const calls = Array.from({ length: CALLS_PER_WAVE }, () => startCall(session, PUBLISH));
      await turn();
      for (const call of calls) call.close(constants.NGHTTP2_CANCEL);
      await Promise.all(calls.map(closed));
    }
    socket.uncork();
    t.error(await new Promise((resolve) => session.ping(resolve)), `the connection survives pause ${pause}`);
    t.match(await once(startCall(session, PUBLISH).resume(), 'trailers'), { 0: { 'grpc-status': '0' } });
  }
  t.strictSame(mesh.warnings, []);
});
