/** Tests how Redis connections open and close: trusted proxies, TLS, timeouts and node shutdown. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import type { RunningNode } from '../../../src/node/running-node.js';
import { startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { startListener } from './harness.js';
import { Raw } from './raw.js';

/** Returns the node's drop count for a reason. */
async function dropped({ addresses }: RunningNode, reason: string): Promise<number> {
  const text = await (await fetch(`http://${addresses.api}/metrics`)).text();
  return Number(new RegExp(`^lumesh_drops_total\\{reason="${reason}"\\} (\\d+)$`, 'm').exec(text)?.[1]);
}

const PROXY = 'PROXY TCP4 198.51.100.9 10.0.0.1 56324 6786\r\n';
const certificates = fileURLToPath(new URL('../../api/fixtures/', import.meta.url));

t.test('Redis listener: accepts a PROXY protocol header from a trusted proxy, followed by TLS', async (t) => {
  const tls = { cert: `${certificates}first.cert.pem`, key: `${certificates}first.key.pem` };
  const node = await startNode('secure', {
    trustedProxies: ['127.0.0.1'],
    servers: [],
    api: { tls },
    access: { users: [{ username: 'default', password: 'p', roles: ['read', 'write'], host: '198.51.100.*' }] },
  });
  t.teardown(() => node.close());
  for (const [header, login] of [
    [PROXY, '+OK\r\n'],
    ['', '-WRONGPASS invalid username-password pair or user is disabled.\r\n'],
  ]) {
    const raw = connect(Number(node.addresses.redis.split(':').at(-1)), '127.0.0.1');
    t.teardown(() => raw.destroy());
    if (header !== '') raw.write(header);
    const socket = connectTls({ socket: raw, rejectUnauthorized: false });
    await once(socket, 'secureConnect');
    const client = new Raw(socket);
    await client.expectReply('AUTH p\r\n', login);
    if (header !== '') t.match(await client.exchange('CLIENT INFO\r\n', '\n\r\n'), / addr=198\.51\.100\.9:56324 /);
  }
});

t.test('Redis listener: times out partial requests and unauthenticated clients, but not a pending login', async (t) => {
  const pending: (() => void)[] = [];
  const login = (name, _password, _address, done) =>
    name === 'late' ? pending.push(() => done(null, { name })) : done(null, { name });
  const { client: silent, open, clock, meter } = await startListener(t, { open: false, login });
  const [half, idle, late] = [await open(), await open(), await open()];
  await half.expectReply('AUTH p\r\n*2\r\n$4\r\nECHO\r\n$3\r\nab', '+OK\r\n');
  await idle.expectReply('AUTH p\r\n', '+OK\r\n');
  late.socket.write('AUTH late p\r\n');
  await until(() => pending.length === 1);
  await clock.advance(61_000);
  await Promise.all([half.closed, silent.closed]);
  await idle.expectReply('PING\r\n', '+PONG\r\n');
  pending[0]();
  await late.expect('+OK\r\n');
  t.equal(meter.get('drops_total:silent_back_end'), 2);
});

t.test('Redis listener: reads the input that arrived during a stall before it times a client out', async (t) => {
  const { client, clock, meter } = await startListener(t);
  await client.expectReply('PING\r\n*2\r\n$4\r\nECHO\r\n$3\r\nab', '+PONG\r\n');
  await clock.advance(60_000);
  await Promise.all([client.expectReply('c\r\n', '$3\r\nabc\r\n'), clock.advance(1000)]);
  t.equal(meter.get('drops_total:silent_back_end'), 0);
});

t.test('Redis listener: a slow subscriber receives all its messages during shutdown', async (t) => {
  const node = await startNode('slowly-read');
  t.teardown(() => node.close());
  const slow = await Raw.open(t, node.addresses.redis);
  await slow.subscribe('c');
  slow.socket.pause();
  // This exceeds the kernel's socket buffers.
  const [count, bytes] = [15, 1_000_000];
  for (let i = 0; i < count; i++) node.mesh.publish({ channel: 'c', data: Buffer.alloc(bytes, 'x'), binary: false });
  const closed = node.close();
  await until(() =>
    fetch(`http://${node.addresses.api}/healthz`).then(
      () => false,
      () => true,
    ),
  );
  slow.socket.resume();
  await slow.closed;
  t.ok(slow.text.length > count * bytes, `${slow.text.length} bytes`);
  await closed;
});

t.test('Redis listener: refuses a client beyond api.maxConnections and releases its socket', async (t) => {
  const node = await startNode('full', { api: { maxConnections: 1 } });
  t.teardown(() => node.close());
  const first = await Raw.open(t, node.addresses.redis);
  await first.expectReply('PING\r\n', '+PONG\r\n');
  const sockets = (): number => process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap').length;
  const before = sockets();
  for (let i = 0; i < 3; i++) {
    const refused = await Raw.open(t, node.addresses.redis);
    await refused.expectReply('HELLO 3\r\n', '-ERR max number of clients reached\r\n');
    await refused.closed;
  }
  await until(() => sockets() === before, 'the sockets of refused clients are closed');
  t.equal(await dropped(node, 'too_many_connections'), 3);
});
