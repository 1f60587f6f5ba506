import { Socket } from 'node:net';
import t from 'tap';
import { HandshakeLimiter } from '../../src/peer-transport/handshake-limiter.js';

t.test('HandshakeLimiter: closes the oldest connection each time that all slots are in use', async (t) => {
  const limiter = new HandshakeLimiter({ maxOpening: 2, openMs: 60_000 }, { warn() {} }, { count() {} });
  t.teardown(() => limiter.close());
  for (const cycle of ['first', 'second']) {
    const sockets = [new Socket(), new Socket(), new Socket()];
    for (const [i, socket] of sockets.entries()) limiter.add(socket, `${cycle}:${i}`);
    t.strictSame(
      sockets.map(({ destroyed }) => destroyed),
      [true, false, false],
    );
    for (const i of [1, 2]) limiter.remove(`${cycle}:${i}`);
  }
});
