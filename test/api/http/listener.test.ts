/** Tests the order in which new connections are served. They are streams, so that the test decides when input arrives. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as nextIteration } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { ClientAddressResolver } from '../../../src/api/auth/client-address.js';
import { HttpListener } from '../../../src/api/http/listener.js';
import type { Request } from '../../../src/api/http/request.js';
import { TlsContext } from '../../../src/api/tls-context.js';
import { FairScheduler } from '../../../src/flow-control/fair-scheduler.js';
import { until } from '../../support/until.js';
import { request } from '../live-raw.js';

const HEADERS = request('POST /', ['Content-Length: 1', 'Connection: close']);

/** `headersMs` lists the time that the headers of the first requests take. */
function setUp(t: Test, headersMs: number[] = [], maxConnections = 100) {
  const clock = { now: 0 };
  const now = (): number => clock.now;
  const seen = { bodies: '', refused: 0 };
  function serve(request: Request): void {
    clock.now += headersMs.shift() ?? 0;
    request.read((body, last) => {
      seen.bodies += body;
      if (last) request.respond({ status: 204, type: '', body: '' });
    });
  }
  const listener = new HttpListener({
    bind: '127.0.0.1',
    port: 0,
    shared: false,
    certificate: new TlsContext({ cert: '', key: '' }),
    clients: new ClientAddressResolver([], () => {}),
    maxConnections,
    maxHeaderBytes: 1000,
    limits: { keepAliveMs: 1000, requestMs: 1000, lingerMs: 1000, maxBodyBytes: 1000, lingerBytes: 1000 },
    scheduler: new FairScheduler(now),
    outbound: { track() {}, recordWrite() {} },
    now,
    serve,
    errorReply: ({ status }) => ({ status, type: '', body: '' }),
    draining: () => false,
    evicted() {},
    refused: () => void seen.refused++,
    overloaded() {},
  });
  t.teardown(() => listener.close(0));
  /** Adds a connection whose input has already arrived. */
  function connect(input: string): Duplex {
    const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
    socket.push(input);
    const peer = { ip: '127.0.0.1', port: 1 };
    listener.adopt(Object.assign(socket, { setNoDelay: () => socket }) as Socket, peer, serve);
    return socket;
  }
  return { listener, seen, connect };
}

t.test('HttpListener: serves a batch in order if the headers of a request use up its time slice', async (t) => {
  const { seen, connect } = setUp(t, [0, 1]);
  for (const body of 'abc') connect(HEADERS + body);
  await until(() => seen.bodies.length === 3);
  t.equal(seen.bodies, 'abc');
});

t.test('HttpListener: serves a deferred connection in order if its body arrived after its headers', async (t) => {
  // The second request uses up the budget of its tick.
  const { seen, connect } = setUp(t, [0, 5]);
  for (const body of 'ab') connect(HEADERS + body);
  const split = connect(HEADERS);
  split.once('data', () => process.nextTick(() => split.push('c')));
  connect(`${HEADERS}d`);
  await until(() => seen.bodies.length === 4);
  t.equal(seen.bodies, 'abcd');
});

t.test('HttpListener: counts the connections of a waiting batch against the connection limit', async (t) => {
  const { seen, connect } = setUp(t, [], 3);
  for (const body of 'abcd') connect(HEADERS + body);
  await until(() => seen.bodies.length === 3);
  t.strictSame(seen, { bodies: 'abc', refused: 1 });
});

t.test('HttpListener: holds no request back once it is closing', async (t) => {
  const { listener, seen, connect } = setUp(t);
  for (const body of 'ab') connect(HEADERS + body);
  const closed = listener.close(1000);
  for (const body of 'cd') connect(HEADERS + body);
  await nextIteration();
  t.equal(seen.bodies, 'abcd');
  await closed;
});

t.test('HttpListener: serves a batch in order if a body arrived in several chunks', async (t) => {
  const { seen, connect } = setUp(t, [0, 1]);
  connect(`${HEADERS}a`);
  const split = connect(request('POST /', ['Content-Length: 2', 'Connection: close']));
  for (const chunk of 'bc') split.push(chunk);
  connect(`${HEADERS}d`);
  await until(() => seen.bodies.length === 4);
  t.equal(seen.bodies, 'abcd');
});

t.test('HttpListener: serves every buffered chunk of a connection that is reset', async (t) => {
  const { seen, connect } = setUp(t);
  const post = request('POST /', ['Content-Length: 1']);
  connect(`${HEADERS}a`);
  const reset = connect(`${post}b`);
  for (const body of 'cd') reset.push(post + body);
  reset.destroy(new Error('read ECONNRESET'));
  await until(() => seen.bodies.length === 4);
  t.equal(seen.bodies, 'abcd');
});

t.test('HttpListener: serves a request whose connection is reset while it waits for its batch', async (t) => {
  const { seen, connect } = setUp(t);
  connect(`${HEADERS}a`);
  const reset = connect(`${HEADERS}b`);
  const resumes = t.capture(reset, 'resume', reset.resume);
  // A socket emits 'error' at once, but 'close' only at the end of the iteration, after the batch may have started.
  reset._destroy = (error, done) => {
    done(error);
    void until(() => resumes.calls.length > 0).then(() => reset.emit('close'));
  };
  reset._readableState.emitClose = reset._writableState.emitClose = false;
  reset.destroy(new Error('read ECONNRESET'));
  await new Promise((resolve) => reset.once('close', resolve));
  await nextIteration();
  t.equal(seen.bodies, 'ab');
});
