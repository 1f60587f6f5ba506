/** What the links bear: hostile peers, silent ones, stalled ones, taken ports. */
import { once } from 'node:events';
import http2 from 'node:http2';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import type { Frame } from '../../src/core/frames/index.js';
import { Dial, PATHS } from '../../src/peer-transport/dial.js';
import { placeOf } from '../../src/peer-transport/handshake-limiter.js';
import { deriveKeys } from '../../src/peer-transport/key-derivation.js';
import type { Lanes } from '../../src/peer-transport/link.js';
import { DEFAULT_LIMITS, type LinkLimits } from '../../src/peer-transport/options.js';
import { claimPort } from '../ports.js';
import { Breaker } from '../processes/breaker.js';
import { until as untilYes } from '../until.js';
import { hearing, startLinks, type TestNode, until, wake, waking } from './world.js';

const node = (t: Test, name: string, limits: Partial<LinkLimits> = {}) => hearing(t, name, { limits });

/** A peer that knows the secret and then sends what it likes. */
async function renegade(t: Test, address: string, limits: Partial<LinkLimits> = {}): Promise<Lanes> {
  const bounds = { ...DEFAULT_LIMITS, ...limits };
  const self = { clusterName: 'test', keys: await deriveKeys('test', 'a secret of the tests'), nodeId: 'renegade' };
  return new Promise((resolve, reject) => {
    new Dial(address, self, bounds, null, {
      opened: (_peer, carrier, lanes) => {
        t.teardown(() => {
          carrier.release();
          carrier.sever();
        });
        for (const lane of [lanes.control, lanes.data]) {
          lane.events = { batch: () => {}, sent: () => {}, drained: () => {}, ended: wake };
        }
        resolve(lanes);
      },
      failed: (end, text) => reject(new Error(`${end}: ${text}`)),
    });
  });
}

const never = () => t.fail('a frame was refused at its sender');
const publish = (bytes: number): Frame => ({
  kind: 'publish',
  seq: 1,
  channel: 'c',
  binary: true,
  epoch: '',
  offset: 0,
  headers: '',
  data: Buffer.alloc(bytes),
});

t.test('a batch that no node sends ends the link it came on, with its reason in the log, and no other', async (t) => {
  const b = await node(t, 'node-b');
  const a = await node(t, 'node-a');
  a.links.dial(b.links.address());
  await until('the proper link is open', () => b.heard.opens.length === 1);
  const bad = await renegade(t, b.links.address());
  await until('the bad link is open', () => b.heard.opens.length === 2);
  bad.data.send([{ kind: 'ping', seq: 1, updates: [] }], never);
  await until('the bad link has ended', () => b.heard.ends.length === 1);
  t.match(b.heard.ends, [{ link: b.heard.opens[1], end: 'reset', text: /a ping frame on the data lane/ }]);
  t.match(
    b.log.lines.filter((line) => line.message === 'peer link ended'),
    [{ fields: { peer: 'renegade', remote: /127\.0\.0\.1/, why: /a ping frame on the data lane/ } }],
  );
  t.equal(b.meter.counts.get('drops_total malformed_batch'), 1);
  b.links.send(b.heard.opens[0], 'data', [publish(3)]);
  await until('the proper link carries on', () => a.heard.frames.length === 1);
});

t.test('a batch over the bound ends the link and is not read', async (t) => {
  const b = await node(t, 'node-b', { maxFrameBytes: 10_000 });
  const bad = await renegade(t, b.links.address());
  await until('the link is open', () => b.heard.opens.length === 1);
  bad.data.send([publish(1_000_000)], never);
  await until('the link has ended', () => b.heard.ends.length === 1);
  t.match(b.heard.ends, [{ end: 'reset' }]);
  t.strictSame(b.heard.frames, []);
});

t.test('a frame over the bound is not sent; it is counted and logged, and the link goes on', async (t) => {
  const a = await node(t, 'node-a', { maxFrameBytes: 10_000 });
  const b = await node(t, 'node-b');
  const link = a.links.dial(b.links.address());
  await until('the link is open', () => a.heard.opens.length + b.heard.opens.length === 2);
  t.ok(a.links.send(link, 'data', [publish(20_000), publish(5)]));
  await until('the small one is there', () => b.heard.frames.length === 1);
  t.equal(a.meter.counts.get('drops_total frame_too_large'), 1);
  t.match(a.log.lines.at(-1), { level: 'error', fields: { peer: 'node-b', kind: 'publish' } });
  t.strictSame(b.heard.ends, []);
});

t.test('whoever connects and says nothing is cut off in time, and the log says so', async (t) => {
  const b = await node(t, 'node-b', { openMs: 30 });
  const [host, port] = b.links.address().split(':');
  const socket = connect(Number(port), host).resume();
  await new Promise((resolve) => socket.once('close', resolve));
  t.match(
    b.log.lines.filter((line) => line.level === 'warn'),
    [{ fields: { event: 'limit', reason: 'peer_silent', why: /not authenticated within 30 ms/ } }],
  );
  t.equal(b.meter.counts.get('drops_total peer_silent'), 1);
});

t.test('a stranger who sends much before it has proved anything is cut off', async (t) => {
  const b = await node(t, 'node-b');
  const session = http2.connect(`http://${b.links.address()}`);
  session.on('error', () => {});
  const stream = session.request({
    ':method': 'POST',
    ':path': PATHS.control,
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  stream.on('error', () => {});
  // The beginning of one long message, which gRPC would wait for to its end.
  const header = Buffer.from([0, 0, 0x80, 0, 0]);
  stream.write(Buffer.concat([header, Buffer.alloc(200_000)]));
  await new Promise((resolve) => session.once('close', resolve));
  t.match(
    b.log.lines.filter((line) => line.level === 'warn'),
    [{ fields: { reason: 'peer_silent', why: /^\d+ bytes without being authenticated/ } }],
  );
});

/** Connections that say nothing, from an address of loopback. `gone` counts those that were closed. */
async function crowd(t: Test, to: string, from: string, size: number) {
  const [host, port] = to.split(':');
  const self = { gone: 0 };
  const sockets = Array.from({ length: size }, () => {
    const socket = connect({ port: Number(port), host, localAddress: from }).resume();
    socket.on('error', () => {});
    socket.on('close', () => {
      self.gone++;
      wake();
    });
    return socket;
  });
  t.teardown(() => sockets.forEach((socket) => socket.destroy()));
  await Promise.all(sockets.map((socket) => socket.pending && once(socket, 'connect')));
  return self;
}

t.test('a crowd of silent connections keeps no more places than there are, and no peer out', async (t) => {
  const b = await node(t, 'node-b', { maxOpening: 3 });
  const silent = await crowd(t, b.links.address(), '127.0.0.1', 20);
  await until('all but three are sent away', () => silent.gone === 17);
  t.equal(b.meter.counts.get('drops_total peer_openings'), 17);
  const told = b.log.lines.filter(({ level }) => level === 'warn');
  const why = /^3 other connections are being opened, 3 of them from its address/;
  t.match(told[0], { message: 'peer refused', fields: { why } });
  const a = await node(t, 'node-a');
  a.links.dial(b.links.address());
  await until('a peer takes the places of the oldest', () => a.heard.opens.length === 1);
});

t.test('connections that are gone when they are accepted are not watched for ever', async (t) => {
  const b = await node(t, 'node-b', { openMs: 60_000 });
  const [host, port] = b.links.address().split(':');
  const timers = (): number => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
  const before = timers();
  // This process accepts none of them before it has reset them all.
  const sockets = Array.from({ length: 50 }, () => connect(Number(port), host).on('error', () => {}));
  await Promise.all(sockets.map((socket) => once(socket, 'connect')));
  for (const socket of sockets) socket.resetAndDestroy();
  const last = connect(Number(port), host).resume();
  await once(last, 'connect');
  last.end();
  await once(last, 'close');
  t.equal(timers(), before);
});

t.test('a crowd from one address takes no place of another one', async (t) => {
  const b = await node(t, 'node-b', { maxOpening: 10, openMs: 60_000 });
  const patient = await crowd(t, b.links.address(), '127.0.0.2', 2);
  const many = await crowd(t, b.links.address(), '127.0.0.3', 30);
  const others = await crowd(t, b.links.address(), '127.0.0.4', 2);
  await until('the crowd has what the others left', () => many.gone === 24);
  t.strictSame([patient.gone, others.gone], [0, 0]);
});

t.test('an IPv6 host has one place for all its addresses', async (t) => {
  t.equal(placeOf('10.1.2.3'), '10.1.2.3');
  t.equal(placeOf('::ffff:10.1.2.3'), '10.1.2.3');
  t.equal(placeOf('fd00:1:2:3:4:5:6:7'), 'fd00:1:2:3');
  t.equal(placeOf('fd00:1:2:3::7'), 'fd00:1:2:3');
  t.equal(placeOf('fe80::1%eth0'), 'fe80:0:0:0');
  t.equal(placeOf('::1'), '0:0:0:0');
  t.not(placeOf('fd00:1:2:4::7'), placeOf('fd00:1:2:3::7'));
});

t.test('a dial to a listener that accepts and never answers ends as unreachable', async (t) => {
  const sockets: Socket[] = [];
  const mute = createServer((socket) => sockets.push(socket));
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
    mute.close();
  });
  await new Promise<void>((resolve) => mute.listen(0, '127.0.0.1', resolve));
  const a = await node(t, 'node-a', { openMs: 50 });
  a.links.dial(`127.0.0.1:${(mute.address() as AddressInfo).port}`);
  await until('the dial has ended', () => a.heard.ends.length === 1);
  t.match(a.heard.ends, [{ end: 'unreachable', text: 'no answer within 50 ms' }]);
});

const portOf = (links: TestNode['links']) => Number(links.address().split(':')[1]);

/** A way to that node that can be blocked; its connections are 1, 2 and so on. */
async function wayTo(t: Test, { links }: TestNode): Promise<Breaker & { seen(): number }> {
  let seen = 0;
  const way = new Breaker(await claimPort(), portOf(links), () => `${++seen}`);
  await way.open();
  t.teardown(() => way.close());
  return Object.assign(way, { seen: () => seen });
}

t.test('a dial that is given up leaves no connection behind, however far it has come', async (t) => {
  const way = await wayTo(t, await node(t, 'node-b'));
  const a = await node(t, 'node-a');
  for (let turns = 0; turns < 12; turns++) {
    const link = a.links.dial(way.address);
    for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve));
    a.links.close(link, 'changed my mind');
  }
  const kept = a.links.dial(way.address);
  await until('the one that is kept is open', () => a.heard.opens.includes(kept));
  await untilYes(() => way.size === 2, 'all others are gone');
  t.ok(way.seen() > 2, 'some had come far enough to be seen');
});

t.test('what is no address is not dialled', async (t) => {
  const a = await node(t, 'node-a');
  const addresses = ['unix:/var/run/some.sock', 'nonsense', '', 'a b:1', 'xds:///x:1', '127.0.0.1'];
  for (const address of addresses) a.links.dial(address);
  await until('all have ended', () => a.heard.ends.length === addresses.length);
  for (const end of a.heard.ends) t.match(end, { end: 'unreachable', text: /no address of the form host:port/ });
});

t.test('a peer that has stalled is noticed by its silence, and its connections are given back', async (t) => {
  const b = await node(t, 'node-b');
  const way = await wayTo(t, b);
  const a = await node(t, 'node-a', { keepaliveMs: 500 });
  a.links.dial(way.address);
  await until('the link is open', () => a.heard.opens.length + b.heard.opens.length === 2);
  for (const direction of ['in', 'out'] as const) way.block(direction);
  await until('the silence is noticed', () => a.heard.ends.length === 1);
  t.match(a.heard.ends, [{ end: 'reset' }]);
  way.heal();
  await untilYes(() => way.size === 0, 'nothing is left open');
});

t.test('where messages are stuck and small packets pass, the reason says what that may be', async (t) => {
  const b = await node(t, 'node-b');
  const way = await wayTo(t, b);
  const a = await node(t, 'node-a', { keepaliveMs: 500 });
  const link = a.links.dial(way.address);
  await until('the link is open', () => a.heard.opens.length + b.heard.opens.length === 2);
  // The data lane's connection is the second one.
  for (const direction of ['in', 'out'] as const) way.block(direction, '2');
  a.links.send(link, 'data', [publish(2000)]);
  await until('the silence is noticed', () => {
    b.links.send(b.heard.opens[0], 'control', [{ kind: 'pingNack', seq: 1 }]);
    return a.heard.ends.length === 1;
  });
  t.match(a.heard.ends, [{ end: 'reset', text: /^small packets pass, .* \(MTU\)$/ }]);
});

t.test('two nodes that have more for each other than the way between them holds read while they write', async (t) => {
  // So large a window stands for a slow network: neither could end its write before the other reads.
  const [a, b] = [await node(t, 'node-a', { windowBytes: 1 << 26 }), await node(t, 'node-b', { windowBytes: 1 << 26 })];
  const link = a.links.dial(b.links.address());
  await until('the link is open', () => a.heard.opens.length + b.heard.opens.length === 2);
  const much = Array.from({ length: 50 }, () => publish(1_000_000));
  a.links.send(link, 'data', much);
  b.links.send(b.heard.opens[0], 'data', much);
  const all = ({ heard }: typeof a) => heard.frames.length === much.length || heard.ends.length > 0;
  await until('all is there', () => all(a) && all(b));
  t.same([a.heard.ends, b.heard.ends], [[], []]);
});

t.test('a link whose peer reads no more can be closed in bounded time from either side', async (t) => {
  for (const closer of ['dialer', 'listener']) {
    const b = await node(t, 'node-b', { closeMs: 30 });
    const way = await wayTo(t, b);
    const a = await node(t, 'node-a', { closeMs: 30 });
    const link = a.links.dial(way.address);
    await until('the link is open', () => a.heard.opens.length + b.heard.opens.length === 2);
    for (const direction of ['in', 'out'] as const) way.block(direction);
    const [links, id] = closer === 'dialer' ? [a.links, link] : [b.links, b.heard.opens[0]];
    while (links.send(id, 'data', [publish(100_000)])) {}
    t.ok(links.queuedBytes(id, 'data') >= DEFAULT_LIMITS.highWaterBytes, 'what waits can be seen');
    t.equal(links.queuedBytes(id, 'control'), 0);
    links.close(id, 'stalled');
    await until('what waited is given up', () => links.queuedBytes(id, 'data') === 0);
    way.heal();
    await untilYes(() => way.size < 2, 'its connections are gone');
  }
});

t.test('a port that is taken is named with its address', async (t) => {
  const a = await node(t, 'node-a');
  const port = Number(a.links.address().split(':')[1]);
  await t.rejects(startLinks('node-b', { port }), {
    name: 'MeshError',
    message: `cannot await peers on 127.0.0.1:${port} (cluster.bind, cluster.port): another process listens there. Free it, or set another`,
  });
});

t.test('what happens before the mesh listens is told to it afterwards', async (t) => {
  const b = await startLinks('node-b');
  t.teardown(() => b.links.closeAll());
  const a = await node(t, 'node-a');
  const link = a.links.dial(b.links.address());
  await until('the dialer is open', () => a.heard.opens.length === 1);
  a.links.send(link, 'control', [{ kind: 'pingNack', seq: 1 }]);
  const told: string[] = [];
  b.links.attach(
    waking({
      opened: () => told.push('opened'),
      received: () => told.push('received'),
      drained: () => {},
      closed: () => {},
    }),
  );
  await until('both are told', () => told.length === 2);
  t.strictSame(told, ['opened', 'received']);
});

t.test('links on IPv6 work the same', async (t) => {
  let b: TestNode;
  try {
    b = await startLinks('node-b', { bind: '::1' });
  } catch {
    t.pass('this machine has no IPv6 loopback', { skip: true });
    return;
  }
  t.teardown(() => b.links.closeAll());
  t.match(b.links.address(), /^\[::1\]:\d+$/);
  const a = await node(t, 'node-a');
  a.links.dial(b.links.address());
  await until('the link is open', () => a.heard.opens.length === 1);
});
