/** The backend clients reach a healthy node in time if another address drops packets or stalls a handshake. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { Driver, JAVASCRIPT_DRIVER, PYTHON_DRIVER } from '../../clients/driver.js';
import { startProxy } from '../../clients/http-proxy.js';
import { startNode } from '../../node/cluster.js';
import { missing } from '../../support/missing.js';

const BUN = 'node_modules/.cache/runtimes/node_modules/.bin/bun';
const DENO = 'node_modules/.cache/runtimes/node_modules/deno/deno';
const withoutPython = missing('python3', '-c', 'import aiohttp, certifi, urllib3');
const RUNTIMES = [
  ['Node.js', [process.execPath, JAVASCRIPT_DRIVER], false],
  ['Bun', [BUN, '--no-install', JAVASCRIPT_DRIVER], missing(BUN, '--version')],
  ['Deno', [DENO, 'run', '--no-config', '--allow-net=127.0.0.1', JAVASCRIPT_DRIVER], missing(DENO, '--version')],
  ['Python', ['python3', PYTHON_DRIVER, 'sync'], false],
  ['Python with asyncio', ['python3', PYTHON_DRIVER, 'async'], false],
] as const;

/** Linux drops the packets of new connections while a listener's accept queue is full. */
const FULL_LISTENER = `
import socket, sys
listener = socket.create_server(("127.0.0.1", 0), backlog=0)
queued = socket.create_connection(listener.getsockname())
print(listener.getsockname()[1], flush=True)
sys.stdin.read()`;

async function startDroppingAddress(t): Promise<string> {
  const listener = spawn('python3', ['-c', FULL_LISTENER]);
  t.teardown(() => void listener.kill());
  return `127.0.0.1:${Number(await once(listener.stdout, 'data'))}`;
}

async function startTcpServer(t, accept: (socket: Socket) => void) {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => {}));
    accept(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return { sockets, address: `127.0.0.1:${server.address().port}` };
}

const node = await startNode('node-1');
t.teardown(() => node.close());
const healthy = `http://${node.addresses.api}`;
const OVERLOADED = JSON.stringify({ error: { code: 'overloaded', message: 'later', retry: true, executed: false } });

t.test('lumesh-client uses the next address', { skip: withoutPython }, async (t) => {
  const dropping = `http://${await startDroppingAddress(t)}`;
  const { address: frozen } = await startTcpServer(t, () => {});
  // The cases mostly wait for timeouts.
  t.jobs = RUNTIMES.length;
  for (const [name, command, skip] of RUNTIMES)
    t.test(name, { skip }, async (t) => {
      const client = new Driver(t, command, { DENO_NO_UPDATE_CHECK: '1' });
      const publish = async (url: string[], timeoutSeconds: number, options = {}) => {
        await client.run('connect', { url, timeoutSeconds, attemptTimeoutSeconds: 3600 });
        return client.run('publish', { channel: 'news', data: 'hello', ...options });
      };
      // A publish without a key is repeated only if the client knows that it has sent nothing.
      const withoutKey = { idempotencyKey: null };
      const busy = await startProxy(t, healthy);
      busy.faults.push({ status: 429, body: OVERLOADED });
      await t.resolves(publish([dropping, busy.url], 20, withoutKey), 'if one drops packets, also in the second round');
      await t.resolves(publish([`https://${frozen}`, healthy], 20, withoutKey), 'if a TLS handshake stalls');
      // A node that has received the call may only be slow, and the next one would need as long.
      busy.faults.splice(0, 1, 'hang');
      const { code, executed } = await publish([busy.url, healthy], 6).catch((error) => error);
      t.strictSame([code, executed ?? null], ['timeout', null], 'but waits for a response until the time limit');
    });
});

t.test('lumesh-client does not reuse a connection after its process was frozen', async (t) => {
  const { address, sockets } = await startTcpServer(t, (socket) => {
    const upstream = connect(Number(new URL(healthy).port), '127.0.0.1');
    socket.on('close', () => upstream.destroy());
    socket.pipe(upstream).pipe(socket);
  });
  const lumesh = new Lumesh({ url: `http://${address}` });
  const publishTwo = () => Promise.all([1, 2].map((data) => lumesh.publish('news', data, { idempotencyKey: null })));
  await publishTwo();
  // The network forgets both connections, and a minute passes in which no timer runs.
  for (const socket of sockets) socket.unpipe();
  const { now } = Date;
  t.teardown(() => void Object.assign(Date, { now }));
  Date.now = () => now() + 60_000;
  await t.resolves(publishTwo());
});
