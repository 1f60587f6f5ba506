/**
 * No runtime may resend a script call whose connection was lost. The clients choose their HTTP library by the node's
 * address, so this file runs itself in a network namespace that has an address other than a loopback address.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { Driver, JAVASCRIPT_DRIVER, PYTHON_DRIVER } from '../../clients/driver.js';
import { missing } from '../../support/missing.js';

const THIS_FILE = 'build/test/external/clients/resending.test.js';
const ADDRESS = '192.0.2.1';
const SETUP = `ip link set lo up && ip address add ${ADDRESS}/32 dev lo && exec "$@"`;
const UNSHARE = ['--user', '--map-root-user', '--net', 'sh', '-c', SETUP, 'sh'];
const BUN = 'node_modules/.cache/runtimes/node_modules/.bin/bun';
const DENO = 'node_modules/.cache/runtimes/node_modules/deno/deno';
const withoutPython = () => missing('python3', '-c', 'import aiohttp, certifi, urllib3');

const RUNTIMES = [
  ['Node.js', [process.execPath, JAVASCRIPT_DRIVER], () => false],
  ['Bun', [BUN, '--no-install', JAVASCRIPT_DRIVER], () => missing(BUN, '--version')],
  ['Deno', [DENO, 'run', '--no-config', `--allow-net=${ADDRESS}`, JAVASCRIPT_DRIVER], () => missing(DENO, '--version')],
  ['Python', ['python3', PYTHON_DRIVER, 'sync'], withoutPython],
  ['Python with asyncio', ['python3', PYTHON_DRIVER, 'async'], withoutPython],
] as const;

/** Responds to the method `warm`. Any other call loses its connection in the way that its method names. */
async function startServer(t: Test) {
  const methods: string[] = [];
  const server = createServer(async (request, response) => {
    const { method } = JSON.parse(await text(request));
    methods.push(method);
    // Some proxies refuse a chunked request.
    if (request.headers['content-length'] === undefined) response.writeHead(411).end();
    else if (method === 'warm') response.setHeader('content-type', 'application/json').end('{"data":1}');
    else if (method === 'reset') request.socket.resetAndDestroy();
    else if (method === 'close') request.socket.destroy();
    else server.close().closeAllConnections();
  });
  await once(server.listen(0, ADDRESS), 'listening');
  t.teardown(() => void server.close().closeAllConnections());
  return { methods, url: `http://${ADDRESS}:${(server.address() as AddressInfo).port}` };
}

if (process.argv.includes('--in-namespace'))
  for (const [name, command, skip] of RUNTIMES)
    t.test(`${name} sends a script call once`, { skip: skip() }, async (t) => {
      const client = new Driver(t, command, { DENO_NO_UPDATE_CHECK: '1' });
      for (const method of ['close', 'reset', 'crash']) {
        const { methods, url } = await startServer(t);
        await client.run('connect', { url, timeoutSeconds: 5 });
        await client.run('callScript', { method: 'warm' });
        const { code, executed } = await client.run('callScript', { method }).catch((thrown) => thrown);
        t.strictSame([methods, code, executed ?? null], [['warm', method], 'unreachable', null], method);
      }
    });
else
  t.test('lumesh-client on a remote address', { skip: missing('unshare', ...UNSHARE, 'true') }, async (t) => {
    const command = [...UNSHARE, process.execPath, THIS_FILE, '--in-namespace'];
    const { status, stdout, stderr } = spawnSync('unshare', command, { env: { PATH: process.env.PATH } });
    t.equal(status, 0, 'all runtimes pass', { output: `${stdout}${stderr}` });
    for (const [i, [name, , skip]] of RUNTIMES.entries())
      t.match(`${stdout}`, `\nok ${i + 1} - ${name} sends`, name, { skip: skip() });
  });
