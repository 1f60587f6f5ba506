/** Tests file descriptor exhaustion with fake files and with a real process that has a low limit. */
import { connect, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import { DescriptorWatch, sharesOf } from '../../../src/runtime/file-descriptors.js';
import { ALONE, run, status } from '../../cli/running.js';
import { Client } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';

t.test(
  'DescriptorWatch: reports exhaustion once, releases the reserve, and recovers when enough descriptors are free',
  async (t) => {
    let open = 0;
    let most = 100;
    const files = {
      open: () => {
        if (open >= most) throw Object.assign(new Error('too many open files'), { code: 'EMFILE' });
        return ++open;
      },
      close: () => void open--,
    };
    const events: string[] = [];
    const watch = new DescriptorWatch(
      { ranOut: () => events.push(`out, ${open} open`), recovered: () => events.push(`again, ${open} open`) },
      files,
    );
    t.teardown(() => watch.stop());
    t.equal(open, 16, 'the reserve is open');
    watch.check();
    t.strictSame(events, []);
    most = 16;
    watch.check();
    watch.check();
    t.strictSame(events, ['out, 0 open'], 'the reserve is released');
    most = 20;
    watch.check();
    t.equal(open, 0, 'too few descriptors are free to recover');
    most = 32;
    watch.check();
    watch.check();
    t.strictSame(events, ['out, 0 open', 'again, 16 open']);
  },
);

t.test('sharesOf: returns the numbers in docs/reference/process-limits.md', async (t) => {
  t.match([512, 4096, 65_536].map(sharesOf), [
    { clients: 320, api: 384 },
    { clients: 3808, api: 3904 },
    { clients: 65_536 - 1536, api: 65_536 - 1024 },
  ]);
});

/** Opens connections that send nothing, and returns those that are still open. */
async function silent(t: Test, address: string, count: number): Promise<Set<Socket>> {
  const open = new Set<Socket>();
  t.teardown(() => closeAll(open));
  const connecting = Array.from({ length: count }, () => {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1').resume();
    open.add(socket);
    socket.on('error', () => undefined).on('close', () => open.delete(socket));
    return new Promise((resolve) => socket.once('connect', resolve).once('close', resolve));
  });
  await Promise.all(connecting);
  return open;
}

function closeAll(sockets: Iterable<Socket>): void {
  for (const socket of sockets) socket.destroy();
}

t.test('Node: silent connections on every port leave descriptors for storage', async (t) => {
  const settings = [
    ...ALONE,
    `storage={directory: ${temporaryDirectory(t)}, bootstrap: 1}`,
    'history=[{channels: [orders], durable: true, size: 100, ttlSeconds: 300}]',
  ];
  const running = run(t, settings, { under: ['sh', '-c', 'ulimit -n 512; exec "$@"', 'sh'] });
  const warned = await running.line(({ msg }) => msg.startsWith('the open-file limit is too low'));
  t.match(warned, { level: 40, openFiles: 512, maxConnections: 100000 });
  const ready = await running.line(({ msg }) => msg === 'ready');
  const address = (ready.clients as string[])[0];
  const api = `127.0.0.1:${ready.api}`;
  const client = await Client.open(address);
  const publish = async (data: string) => (await client.request({ op: 'publish', channel: 'orders', data })).error;
  await until(async () => (await publish('first')) === undefined);

  const clients = await silent(t, address, 500);
  await running.line(({ reason }) => reason === 'no_descriptors');
  await until(() => clients.size < 320);
  const backends = await silent(t, api, 20);
  t.equal(await status(api, '/readyz'), 200, 'the API accepts connections while clients are refused');
  const crowds = [clients, backends, await silent(t, api, 200), await silent(t, ready.peers as string, 200)];

  // These messages exceed LevelDB's write buffer, so it opens new files.
  const errors = new Set<unknown>();
  for (let i = 0; i < 120; i++) errors.add(await publish('x'.repeat(50_000)));
  t.strictSame([...errors], [undefined]);

  for (const crowd of crowds) closeAll(crowd);
  await until(() => Client.open(address).then(Boolean, () => false));
  t.notMatch(running.output, 'out of file descriptors');
  running.signal('SIGTERM');
  t.equal(await running.ended, 0);
});

t.test('Node: silent connections count toward maxConnections, and closed connections do not', async (t) => {
  const running = run(t, [...ALONE, 'servers=[{port: 0, bind: 127.0.0.1, maxConnections: 20}]']);
  const address = ((await running.line(({ msg }) => msg === 'ready')).clients as string[])[0];
  for (let i = 0; i < 10; i++) {
    const client = await Client.open(address);
    client.close();
    await client.closed;
  }
  await Client.open(address);
  const open = await silent(t, address, 200);
  await running.line(({ reason }) => reason === 'connection_limit');
  await until(() => open.size <= 149);
  t.equal(open.size, 149, 'the listener holds 20 sockets, 10% and 128 more, and one of them is the client');
});
