import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { HostResolver } from '../../src/net/host-resolver.js';

const ADDRESSES = [{ address: '192.0.2.1', family: 4 }];

/** A resolver whose system lookups end only when the test ends them. */
function setUp() {
  const running = new Map();
  const clock = { now: 0 };
  const find = (name) =>
    new Promise<typeof ADDRESSES>((resolve, reject) => {
      if (running.has(name)) throw new Error(`a second lookup of ${name} has started`);
      running.set(name, { resolve, reject });
    });
  const resolver = new HostResolver(find, () => clock.now);
  const end = async (name, code = '') => {
    const { resolve, reject } = running.get(name);
    running.delete(name);
    if (code === '') resolve(ADDRESSES);
    else reject(Object.assign(new Error(code), { code }));
    await setImmediate();
  };
  const ask = (name) => resolver.resolve(name).catch((error) => error.code);
  return { resolver, clock, ask, end, running: () => [...running.keys()] };
}

t.test('HostResolver: concurrent lookups of one name leave a thread for other names', async (t) => {
  const { ask, end, running } = setUp();
  const silent = Array.from({ length: 20 }, () => ask('silent'));
  const healthy = ask('healthy');
  t.strictSame(running(), ['silent', 'healthy']);
  await end('healthy');
  t.strictSame(await healthy, ADDRESSES);
  await end('silent', 'EAI_AGAIN');
  t.strictSame(await Promise.all(silent), Array(20).fill('EAI_AGAIN'));
});

t.test('HostResolver: names that have timed out take turns on one thread until they resolve', async (t) => {
  const { ask, end, running, clock } = setUp();
  for (const name of ['a', 'b', 'missing']) ask(name);
  t.strictSame(running(), ['a', 'b']);
  clock.now += 10_000;
  for (const name of ['a', 'b']) await end(name, 'EAI_AGAIN');
  await end('missing', 'ENOTFOUND');

  for (const name of ['a', 'b', 'missing']) ask(name);
  t.strictSame(running(), ['a', 'missing'], 'a name that failed at once does not wait');
  await end('missing');
  t.strictSame(running(), ['a']);
  await end('a');
  t.strictSame(running(), ['b']);
  ask('a');
  t.strictSame(running(), ['b', 'a']);
});

t.test('HostResolver: a connection uses recent addresses while other names hold both threads', async (t) => {
  const { resolver, ask, end, running, clock } = setUp();
  for (const name of ['old', 'known', 'deleted']) {
    ask(name);
    await end(name);
    if (name === 'old') clock.now += 3_600_001;
  }
  const deleted = resolver.resolveForConnection('deleted').catch((error) => error.code);
  await end('deleted', 'ENOTFOUND');
  t.equal(await deleted, 'ENOTFOUND');

  for (const name of ['a', 'b']) ask(name);
  const resolved: string[] = [];
  const requests = ['old', 'deleted', 'known'].map((name) =>
    resolver.resolveForConnection(name).finally(() => resolved.push(name)),
  );
  t.strictSame(await requests[2], ADDRESSES);
  t.strictSame(resolved, ['known']);
  t.strictSame(running(), ['a', 'b']);
});

t.test('HostResolver: connections use the previous addresses while the lookup of their name is slow', async (t) => {
  const { resolver, ask, end, running, clock } = setUp();
  for (const name of ['old', 'recent']) {
    ask(name);
    await end(name);
    if (name === 'old') clock.now += 60_000;
  }
  const first = resolver.resolveForConnection('old').catch((error) => error.code);
  const others = ['old', 'old', 'recent', 'recent'].map((name) => resolver.resolveForConnection(name));
  t.strictSame(await Promise.all(others), Array(4).fill(ADDRESSES));
  t.strictSame(running(), ['old', 'recent']);
  await end('old', 'ENOTFOUND');
  t.equal(await first, 'ENOTFOUND', 'the first connection in a minute waits for the current record');
});

t.test('HostResolver: connections wait for a name server that is always slow, but not for a lost packet', async (t) => {
  const { resolver, ask, end, clock } = setUp();
  for (const [name, durationMs] of Object.entries({ slow: 700, fast: 0, lossy: 5000 })) {
    ask(name);
    clock.now += durationMs;
    await end(name);
  }
  const slow = resolver.resolveForConnection('slow').catch((error) => error.code);
  const order: string[] = [];
  await Promise.all(['lossy', 'fast'].map((name) => resolver.resolveForConnection(name).then(() => order.push(name))));
  t.strictSame(order, ['lossy', 'fast']);
  await end('slow', 'ENOTFOUND');
  t.equal(await slow, 'ENOTFOUND', 'the connection gets the current record');
});

t.test('HostResolver: limits its queue, and drops lookups whose callers have gone', async (t) => {
  const { resolver, ask, end, running, clock } = setUp();
  const results = Array.from({ length: 10_002 }, (_, i) => ask(`name-${i}`));
  await t.rejects(resolver.resolve('extra'), /cannot resolve extra, because too many other DNS lookups are waiting/);
  clock.now += 60_001;
  ask('name-500');
  await end('name-0');
  t.strictSame(running(), ['name-1', 'name-500']);
  t.equal(await results[2], 'EAI_AGAIN');
});

t.test('HostResolver: connects to a name from the hosts file', async (t) => {
  const server = createServer((socket) => socket.destroy()).listen(0, 'localhost');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const { port } = server.address() as { port: number };
  for (const autoSelectFamily of [true, false]) {
    const socket = connect({ host: 'localhost', port, autoSelectFamily, lookup: new HostResolver().lookup });
    await t.resolves(once(socket, 'connect'));
    socket.destroy();
  }
});
