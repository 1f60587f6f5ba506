import { connect } from 'node:net';
import t from 'tap';
import { BackendPort } from '../../../src/net/backend-port.js';
import { descriptorShares } from '../../../src/runtime/file-descriptors.js';
import { overloadPort } from '../../net/overload-port.js';
import { until } from '../../support/until.js';

const skip = process.platform !== 'linux' && 'only Linux reports the length of an accept queue';
const CALLERS = 200;

// The callers run in this process, so they alone use up the smaller share.
for (const [share, held] of [
  [600, 150],
  [100, 0],
])
  t.test(`BackendPort: holds ${held} connections if clients may use ${share} descriptors`, { skip }, async (t) => {
    const before = { ...descriptorShares() };
    Object.assign(descriptorShares(), { clients: share });
    let started = 0;
    const server = new BackendPort({
      socketOptions: {},
      accept(socket) {
        started++;
        socket.on('error', () => {}).resume();
      },
      room: () => Number.POSITIVE_INFINITY,
      overloaded() {},
    });
    const port = await server.open('127.0.0.1', 0);
    const callers = Array.from({ length: CALLERS }, () => connect(port, '127.0.0.1').on('error', () => {}));
    t.teardown(() => {
      Object.assign(descriptorShares(), before);
      server.close();
      for (const caller of callers) caller.destroy();
    });
    await overloadPort(server);
    await until(() => started + server.gate.heldCount === CALLERS, 'no connection is closed');
    t.equal(server.gate.heldCount, held);
  });
