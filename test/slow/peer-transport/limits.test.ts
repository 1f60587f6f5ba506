/** Tests the transport with misbehaving, silent and stalled peers, and with ports that are in use. */
import { once } from 'node:events';
import http2 from 'node:http2';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import type { Frame } from '../../../src/core/frames/index.js';
import type { LogFields } from '../../../src/core/ports.js';
import { EventLog } from '../../../src/node/admin/event-log.js';
import { Dial, PATHS } from '../../../src/peer-transport/dial.js';
import { addressGroup } from '../../../src/peer-transport/handshake-limiter.js';
import { deriveKeys } from '../../../src/peer-transport/key-derivation.js';
import type { Lanes } from '../../../src/peer-transport/link.js';
import { DEFAULT_LIMITS, type LinkLimits } from '../../../src/peer-transport/options.js';
import { startLinks, startRecording, type TestNode, until, wake, waking } from '../../peer-transport/world.js';
import { FaultProxy } from '../../processes/fault-proxy.js';
import { withoutLoopbackRange } from '../../support/missing.js';
import { claimPort } from '../../support/ports.js';
import { until as untilYes } from '../../support/until.js';

const node = (t: Test, name: string, limits: Partial<LinkLimits> = {}) => startRecording(t, name, { limits });

/** Opens an authenticated link whose lanes the test can write to directly. */
async function openRawLink(t: Test, address: string, limits: Partial<LinkLimits> = {}): Promise<Lanes> {
  const bounds = { ...DEFAULT_LIMITS, ...limits };
  const self = { clusterName: 'test', keys: await deriveKeys('test', 'a secret of the tests'), nodeId: 'renegade' };
  return new Promise((resolve, reject) => {
    new Dial(address, self, bounds, null, {
      opened: (_peer, carrier, lanes) => {
        t.teardown(() => {
          carrier.release();
          carrier.destroy();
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

const never = () => t.fail('the sender rejected a frame');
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

t.test('Link: an invalid batch closes only its own link and logs the reason', async (t) => {
  const b = await node(t, 'node-b');
  const a = await node(t, 'node-a');
  a.links.dial(b.links.address());
  await until('the proper link is open', () => b.events.opens.length === 1);
  const bad = await openRawLink(t, b.links.address());
  await until('the bad link is open', () => b.events.opens.length === 2);
  bad.data.send([{ kind: 'ping', seq: 1, updates: [] }], never);
  await until('the bad link has ended', () => b.events.ends.length === 1);
  t.match(b.events.ends, [{ link: b.events.opens[1], end: 'reset', text: /unexpected ping frame on the data lane/ }]);
  t.match(
    b.log.lines.filter((line) => line.message === 'peer link closed'),
    [{ fields: { peer: 'renegade', remote: /127\.0\.0\.1/, why: /unexpected ping frame on the data lane/ } }],
  );
  t.equal(b.meter.counts.get('drops_total malformed_batch'), 1);
  b.links.send(b.events.opens[0], 'data', [publish(3)]);
  await until('the valid link still delivers', () => a.events.frames.length === 1);
});

t.test('Link: frames with an unknown enum value are counted and logged once, and the link stays open', async (t) => {
  const b = await node(t, 'node-b');
  const events = new EventLog(10);
  const written: unknown[] = [];
  const write = (_message: string, fields?: LogFields) =>
    void written.push([fields?.reason, fields?.peer, fields?.why]);
  const limited = events.wrap({ debug: write, info: write, warn: write, error: write, change: () => {} });
  const newer = await openRawLink(t, b.links.address());
  await until('the link is open', () => b.events.opens.length === 1);
  const read = { kind: 'read', what: 77 } as unknown as Frame;
  newer.data.send([...Array(50).fill(read), publish(3)], never);
  await until('the publish has arrived', () => b.events.frames.length === 1);
  t.equal(b.meter.counts.get('drops_total unknown_frame'), 50);
  t.strictSame(b.events.ends, []);
  for (const { message, fields } of b.log.lines) if (fields?.event === 'limit') limited.warn(message, fields);
  t.strictSame(written, [['unknown_frame', 'renegade', 'read.what has the unknown value 77']]);
});

t.test('Link: an oversized batch closes the link without being delivered', async (t) => {
  const b = await node(t, 'node-b', { maxFrameBytes: 10_000 });
  const bad = await openRawLink(t, b.links.address());
  await until('the link is open', () => b.events.opens.length === 1);
  // The sender does not split the batch.
  bad.data.peerFrameBytes = 0;
  bad.data.send([publish(1_000_000)], never);
  await until('the link has ended', () => b.events.ends.length === 1);
  t.match(b.events.ends, [{ end: 'reset' }]);
  t.strictSame(b.events.frames, []);
});

t.test('Link: a node with a lower frame limit receives and forwards larger frames', async (t) => {
  const a = await node(t, 'node-a');
  const b = await node(t, 'node-b', { maxFrameBytes: 10_000 });
  const c = await node(t, 'node-c', { maxFrameBytes: 10_000 });
  const sizes = [5, 9990, 500_000, 6000, 6000];
  for (const [from, to] of [
    [a, b],
    [b, c],
  ]) {
    const opened = from.events.opens.length;
    const link = from.links.dial(to.links.address());
    await until('the link is open', () => from.events.opens.length > opened);
    from.links.send(
      link,
      'data',
      sizes.map((size) => publish(size)),
    );
    await until('all frames have arrived', () => to.events.frames.length === sizes.length || to.events.ends.length > 0);
    t.strictSame(to.events.ends, []);
  }
});

t.test('Link: parts of a batch that exceed the frame limit close the link', async (t) => {
  const b = await node(t, 'node-b', { maxFrameBytes: 10_000 });
  const bad = await openRawLink(t, b.links.address(), { maxFrameBytes: 10_000 });
  for (let i = 0; i < 40; i++)
    bad.data.sendAlone({ kind: 'batchPart', data: Buffer.alloc(9000), isLast: false, maxFrameBytes: 10_000 });
  await until('the link has ended', () => b.events.ends.length === 1);
  t.equal(b.meter.counts.get('drops_total malformed_batch'), 1);
});

t.test('Link: an oversized frame is dropped, counted and logged, and the link stays open', async (t) => {
  const a = await node(t, 'node-a', { maxFrameBytes: 10_000 });
  const b = await node(t, 'node-b', { maxFrameBytes: 10_000 });
  const link = a.links.dial(b.links.address());
  await until('the link is open', () => a.events.opens.length + b.events.opens.length === 2);
  t.ok(a.links.send(link, 'data', [publish(20_000), publish(5)]));
  await until('the small frame has arrived', () => b.events.frames.length === 1);
  t.equal(a.meter.counts.get('drops_total frame_too_large'), 1);
  t.match(a.log.lines.at(-1), { level: 'error', fields: { peer: 'node-b', kind: 'publish' } });
  t.strictSame(b.events.ends, []);
});

t.test('HandshakeLimiter: closes and logs a connection that sends nothing before the timeout', async (t) => {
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

t.test('HandshakeLimiter: closes a connection that sends too much before authenticating', async (t) => {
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
  // The start of a long message, which gRPC would buffer until it is complete.
  const header = Buffer.from([0, 0, 0x80, 0, 0]);
  stream.write(Buffer.concat([header, Buffer.alloc(200_000)]));
  await new Promise((resolve) => session.once('close', resolve));
  t.match(
    b.log.lines.filter((line) => line.level === 'warn'),
    [{ fields: { reason: 'peer_silent', why: /^sent \d+ bytes without authenticating/ } }],
  );
});

/** Opens idle connections from a loopback address. `gone` counts the ones that have closed. */
async function openIdleConnections(t: Test, to: string, from: string, size: number) {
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

t.test('HandshakeLimiter: idle connections are capped and do not lock out a peer', async (t) => {
  const b = await node(t, 'node-b', { maxOpening: 3 });
  const silent = await openIdleConnections(t, b.links.address(), '127.0.0.1', 20);
  await until('all but three are closed', () => silent.gone === 17);
  t.equal(b.meter.counts.get('drops_total peer_openings'), 17);
  const reported = b.log.lines.filter(({ level }) => level === 'warn');
  const why = /^too many pending handshakes \(limit 3\); 3 others are from the same address/;
  t.match(reported[0], { message: 'refused a connection to cluster.port', fields: { why } });
  const a = await node(t, 'node-a');
  a.links.dial(b.links.address());
  await until('the peer has replaced the oldest connections', () => a.events.opens.length === 1);
});

t.test('HandshakeLimiter: leaks no timers for connections that are reset before they are accepted', async (t) => {
  const b = await node(t, 'node-b', { openMs: 60_000 });
  const [host, port] = b.links.address().split(':');
  const timers = (): number => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
  const before = timers();
  // All connections are reset before this process accepts any of them.
  const sockets = Array.from({ length: 50 }, () => connect(Number(port), host).on('error', () => {}));
  await Promise.all(sockets.map((socket) => once(socket, 'connect')));
  for (const socket of sockets) socket.resetAndDestroy();
  const last = connect(Number(port), host).resume();
  await once(last, 'connect');
  last.end();
  await once(last, 'close');
  t.equal(timers(), before);
});

t.test('HandshakeLimiter: a flood from one address does not evict other addresses', async (t) => {
  const skip = await withoutLoopbackRange();
  if (skip) return t.pass('connects from several addresses', { skip });
  const b = await node(t, 'node-b', { maxOpening: 10, openMs: 60_000 });
  const idleConnections = await openIdleConnections(t, b.links.address(), '127.0.0.2', 2);
  const many = await openIdleConnections(t, b.links.address(), '127.0.0.3', 30);
  const others = await openIdleConnections(t, b.links.address(), '127.0.0.4', 2);
  await until('the flood is limited to the remaining slots', () => many.gone === 24);
  t.strictSame([idleConnections.gone, others.gone], [0, 0]);
});

t.test('HandshakeLimiter: groups IPv6 addresses by their /64 prefix', async (t) => {
  t.equal(addressGroup('10.1.2.3'), '10.1.2.3');
  t.equal(addressGroup('::ffff:10.1.2.3'), '10.1.2.3');
  t.equal(addressGroup('fd00:1:2:3:4:5:6:7'), 'fd00:1:2:3');
  t.equal(addressGroup('fd00:1:2:3::7'), 'fd00:1:2:3');
  t.equal(addressGroup('fe80::1%eth0'), 'fe80:0:0:0');
  t.equal(addressGroup('::1'), '0:0:0:0');
  t.not(addressGroup('fd00:1:2:4::7'), addressGroup('fd00:1:2:3::7'));
});

t.test('Dial: fails as unreachable if the listener accepts but never responds', async (t) => {
  const sockets: Socket[] = [];
  const mute = createServer((socket) => sockets.push(socket));
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
    mute.close();
  });
  await new Promise<void>((resolve) => mute.listen(0, '127.0.0.1', resolve));
  const a = await node(t, 'node-a', { openMs: 50 });
  a.links.dial(`127.0.0.1:${(mute.address() as AddressInfo).port}`);
  await until('the dial has ended', () => a.events.ends.length === 1);
  t.match(a.events.ends, [{ end: 'unreachable', text: 'no response within 50 ms' }]);
});

const portOf = (links: TestNode['links']) => Number(links.address().split(':')[1]);

/** Starts a proxy to the node that can block traffic. Its connections are named 1, 2 and so on. */
async function proxyTo(t: Test, { links }: TestNode): Promise<FaultProxy & { seen(): number }> {
  let seen = 0;
  const proxy = new FaultProxy(await claimPort(), portOf(links), () => `${++seen}`);
  await proxy.open();
  t.teardown(() => proxy.close());
  return Object.assign(proxy, { seen: () => seen });
}

t.test('Dial: leaves no connection open when it is canceled at any stage', async (t) => {
  const proxy = await proxyTo(t, await node(t, 'node-b'));
  const a = await node(t, 'node-a');
  for (let turns = 0; turns < 12; turns++) {
    const link = a.links.dial(proxy.address);
    for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve));
    a.links.close(link, 'canceled');
  }
  const openLink = a.links.dial(proxy.address);
  await until('the last link is open', () => a.events.opens.includes(openLink));
  await untilYes(() => proxy.size === 2, 'all others are gone');
  t.ok(proxy.seen() > 2, 'some canceled dials had connected');
});

t.test('Dial: rejects addresses that are not host:port', async (t) => {
  const a = await node(t, 'node-a');
  const addresses = ['unix:/var/run/some.sock', 'nonsense', '', 'a b:1', 'xds:///x:1', '127.0.0.1'];
  for (const address of addresses) a.links.dial(address);
  await until('all have ended', () => a.events.ends.length === addresses.length);
  for (const end of a.events.ends) t.match(end, { end: 'unreachable', text: /invalid address; expected host:port/ });
});

t.test('Link: keepalive detects a stalled peer and closes the connections', async (t) => {
  const b = await node(t, 'node-b');
  const proxy = await proxyTo(t, b);
  const a = await node(t, 'node-a', { keepaliveMs: 500 });
  a.links.dial(proxy.address);
  await until('the link is open', () => a.events.opens.length + b.events.opens.length === 2);
  for (const direction of ['in', 'out'] as const) proxy.block(direction);
  await until('the stall is detected', () => a.events.ends.length === 1);
  t.match(a.events.ends, [{ end: 'reset' }]);
  proxy.heal();
  await untilYes(() => proxy.size === 0, 'nothing is left open');
});

t.test('Link: suggests an MTU problem if only the data lane stalls', async (t) => {
  const b = await node(t, 'node-b');
  const proxy = await proxyTo(t, b);
  const a = await node(t, 'node-a', { keepaliveMs: 500 });
  const link = a.links.dial(proxy.address);
  await until('the link is open', () => a.events.opens.length + b.events.opens.length === 2);
  // The hint depends on when each lane was last active, which a stall of this process must not change.
  let now = Math.ceil(performance.now());
  t.intercept(performance, 'now', { value: () => now });
  // The data lane uses the second connection.
  for (const direction of ['in', 'out'] as const) proxy.block(direction, '2');
  a.links.send(link, 'data', [publish(2000)]);
  now += 1000;
  b.links.send(b.events.opens[0], 'control', [{ kind: 'pingNack', seq: 1 }]);
  await until('the stall is detected', () => a.events.ends.length === 1);
  t.match(a.events.ends, [{ end: 'reset', text: /^small packets arrive, .* \(MTU\)$/ }]);
});

t.test('Link: does not deadlock when both nodes send more than the network can buffer', async (t) => {
  // A very large window emulates a slow network: neither side can finish writing until the other reads.
  const [a, b] = [await node(t, 'node-a', { windowBytes: 1 << 26 }), await node(t, 'node-b', { windowBytes: 1 << 26 })];
  const link = a.links.dial(b.links.address());
  await until('the link is open', () => a.events.opens.length + b.events.opens.length === 2);
  const much = Array.from({ length: 50 }, () => publish(1_000_000));
  a.links.send(link, 'data', much);
  b.links.send(b.events.opens[0], 'data', much);
  const all = ({ events: heard }: typeof a) => heard.frames.length === much.length || heard.ends.length > 0;
  await until('all frames have arrived', () => all(a) && all(b));
  t.strictSame([a.events.ends, b.events.ends], [[], []]);
});

t.test('Link: either side can close within the timeout if the peer has stopped reading', async (t) => {
  for (const closer of ['dialer', 'listener']) {
    const b = await node(t, 'node-b', { closeMs: 30 });
    const proxy = await proxyTo(t, b);
    const a = await node(t, 'node-a', { closeMs: 30 });
    const link = a.links.dial(proxy.address);
    await until('the link is open', () => a.events.opens.length + b.events.opens.length === 2);
    for (const direction of ['in', 'out'] as const) proxy.block(direction);
    const [links, id] = closer === 'dialer' ? [a.links, link] : [b.links, b.events.opens[0]];
    while (links.send(id, 'data', [publish(100_000)])) {}
    t.ok(links.queuedBytes(id, 'data') >= DEFAULT_LIMITS.highWaterBytes, 'queuedBytes reports the backlog');
    t.equal(links.queuedBytes(id, 'control'), 0);
    links.close(id, 'stalled');
    await until('the queue is discarded', () => links.queuedBytes(id, 'data') === 0);
    proxy.heal();
    await untilYes(() => proxy.size < 2, 'its connections are gone');
  }
});

t.test('PeerListener: reports the address of a port that is in use', async (t) => {
  const a = await node(t, 'node-a');
  const port = Number(a.links.address().split(':')[1]);
  await t.rejects(startLinks('node-b', { port }), {
    name: 'MeshError',
    message: `cannot listen on 127.0.0.1:${port} (cluster.bind, cluster.port): address already in use; another lumesh node or demo is probably running`,
  });
});

t.test('GrpcTransport: replays events that occurred before attach()', async (t) => {
  const b = await startLinks('node-b');
  t.teardown(() => b.links.closeAll());
  const a = await node(t, 'node-a');
  const link = a.links.dial(b.links.address());
  await until('the dialer is open', () => a.events.opens.length === 1);
  a.links.send(link, 'control', [{ kind: 'pingNack', seq: 1 }]);
  const reported: string[] = [];
  b.links.attach(
    waking({
      opened: () => reported.push('opened'),
      received: () => reported.push('received'),
      drained: () => {},
      closed: () => {},
    }),
  );
  await until('both events are reported', () => reported.length === 2);
  t.strictSame(reported, ['opened', 'received']);
});

t.test('GrpcTransport: opens links over IPv6', async (t) => {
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
  await until('the link is open', () => a.events.opens.length === 1);
});
