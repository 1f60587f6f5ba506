import { connect, isIPv6, type Socket } from 'node:net';
import t from 'tap';
import { acceptQueueLength } from '../../src/net/accept-queue.js';
import { BackendPort } from '../../src/net/backend-port.js';
import { ownAddresses } from '../../src/net/listen.js';
import { until } from '../support/until.js';
import { overloadPort } from './overload-port.js';

const skip = process.platform !== 'linux' && 'only Linux reports the length of an accept queue';
const hasIPv6 = ownAddresses().some(({ address }) => address === '::1');
const SLOW_ACCEPTS = 10;

for (const address of hasIPv6 ? ['127.0.0.1', '::1'] : ['127.0.0.1'])
  t.test(
    `BackendPort: an overloaded port on ${address} keeps its queue and adds nothing to it`,
    { skip },
    async (t) => {
      let [accepted, reports] = [0, 0];
      const server = new BackendPort({
        socketOptions: {},
        accept(socket) {
          socket.destroy();
          // Each of the first connections appears to take a second.
          if (++accepted <= SLOW_ACCEPTS) server.sample(1000);
        },
        room: () => Number.POSITIVE_INFINITY,
        overloaded: () => reports++,
      });
      const port = await server.open(address, 0);
      t.teardown(() => server.close());
      // A timed sample between two of the test's samples would see no accepts, and restart the detection of the overload.
      server.stopSampling();
      const waiting = () => acceptQueueLength({ address, port, family: isIPv6(address) ? 'IPv6' : 'IPv4' });
      /** Resolves when the attempts have been sent, but before the server can accept another connection. */
      const attempt = async (count: number) => {
        const sockets = Array.from({ length: count }, () => connect(port, address));
        await new Promise(process.nextTick);
        return sockets;
      };

      for (const overload of [1, 2]) {
        [accepted, reports] = [0, 0];
        await attempt(100);
        while (accepted < SLOW_ACCEPTS) await new Promise(setImmediate);
        t.ok(reports > 0, `overload ${overload} is reported`);
        for (const socket of await attempt(50)) socket.destroy();
        await until(() => waiting() === 0 && server.gate.heldCount === 0);
        t.equal(accepted, 100);

        // The port ignores a sample during which it has held connections.
        for (const ms of [250, 2000]) server.sample(ms);
        t.notOk(server.gate.limit.isReduced);
        for (const socket of await attempt(100)) socket.destroy();
        await until(() => accepted === 200, 'a burst fits after the overload');
      }
      server.close();
      t.equal(waiting(), null, 'the port is closed');
    },
  );

t.test('BackendPort: reads the length of its queue only if the event loop has not slept', async (t) => {
  let [accepted, reads] = [0, 0];
  const accept = (socket) => {
    socket.destroy();
    accepted++;
  };
  const server = new BackendPort({ socketOptions: {}, accept, room: () => 1, overloaded() {} }, () => reads++);
  const port = await server.open('127.0.0.1', 0);
  t.teardown(() => server.close());
  // The test takes all samples itself.
  server.stopSampling();
  const readsAfter = async (pause: 'sleeps' | 'is busy') => {
    server.sample(250);
    [accepted, reads] = [0, 0];
    const { idleTime } = performance.nodeTiming;
    connect(port, '127.0.0.1').on('error', () => {});
    while (accepted === 0) await new Promise(setImmediate);
    if (pause === 'sleeps') await until(() => performance.nodeTiming.idleTime > idleTime);
    server.sample(250);
    return reads;
  };
  for (const round of [1, 2])
    t.strictSame([await readsAfter('sleeps'), await readsAfter('is busy')], [0, 1], `round ${round}`);
});

t.test('BackendPort: reports congestion while connections wait for over 100 ms', async (t) => {
  const reports = [];
  let waiting = 0;
  const sampled = (isCongested) => reports.push(isCongested);
  const server = new BackendPort(
    { socketOptions: {}, accept() {}, room: () => 1, overloaded() {}, sampled },
    () => waiting,
  );
  await server.open('127.0.0.1', 0);
  server.stopSampling();
  server.sample(250);
  for (waiting of [4, 5]) {
    server.gate.accepted = 10;
    server.sample(250);
  }
  server.close();
  t.strictSame(reports, [false, false, true, false]);
});

t.test('BackendPort: reads nothing from a held connection, and counts it when it closes it', { skip }, async (t) => {
  let reports = 0;
  const started: Socket[] = [];
  const requests: string[] = [];
  const server = new BackendPort({
    socketOptions: {},
    accept: (socket) => started.push(socket.on('data', (bytes) => requests.push(String(bytes)))),
    room: () => Number.POSITIVE_INFINITY,
    overloaded: () => reports++,
  });
  const port = await server.open('127.0.0.1', 0);
  const callers = Array.from({ length: 36 }, () => connect(port, '127.0.0.1').on('error', () => {}));
  t.teardown(() => {
    server.close();
    for (const socket of [...callers, ...started]) socket.destroy();
  });
  for (const caller of callers) caller.write('request');
  await overloadPort(server);
  await until(() => requests.length === 18);
  t.strictSame(requests, Array(18).fill('request'));
  const held: Socket[] = server.gate.held.map(({ connection }) => connection);
  const bytesRead = held.map((socket) => socket.bytesRead);
  t.strictSame(bytesRead, Array(18).fill(0));

  reports = 0;
  server.close();
  t.strictSame([reports, held.filter((socket) => socket.destroyed).length], [18, 18]);
});
