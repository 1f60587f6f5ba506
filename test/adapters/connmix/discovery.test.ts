/** Tests CONNMIX discovery, which shares the gRPC port, with fragmented requests and with and without TLS. */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { request as httpsRequest } from 'node:https';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { createDiscovery } from '../../../src/adapters/connmix/discovery.js';
import { type LiveOptions, live, raw } from '../../api/live.js';
import { RawHttp, request } from '../../api/live-raw.js';

const fixtures = fileURLToPath(new URL('../../api/fixtures/', import.meta.url));
const NODES = [
  { nodeId: 'node-1', api: '10.0.0.1:6789' },
  { nodeId: 'node-2', api: '10.0.0.2:6789' },
];

async function open(t: Test, options: LiveOptions = {}) {
  const discovery = createDiscovery({ version: '9.9.9', nodeId: 'node-1', nodes: () => NODES });
  const running = await live(t, { ...options, discovery });
  const url = `http://127.0.0.1:${running.api.grpcPort}`;
  const get = async (path: string, init: RequestInit = {}) => {
    const response = await fetch(url + path, init);
    return { status: response.status, headers: response.headers, body: await response.json() };
  };
  return { ...running, get };
}

/** Resolves with the server's HTTP/2 settings. */
async function settings(port: number, socket?: Socket): Promise<object> {
  const session = connectHttp2(`http://127.0.0.1:${port}`, socket && { createConnection: () => socket });
  const [got] = await once(session, 'remoteSettings');
  session.destroy();
  return got;
}

t.test('CONNMIX discovery: the gRPC port lists API versions and nodes', async (t) => {
  const { get, api, url } = await open(t);
  t.strictSame((await get('/version')).body, { apis: ['v1'], version: '9.9.9', node: 'node-1' });
  const nodes = await get('/v1/nodes?x=1');
  t.strictSame(nodes.body, {
    nodes: [
      { id: 'node-1', api_server: '10.0.0.1:6789' },
      { id: 'node-2', api_server: '10.0.0.2:6789' },
    ],
  });
  t.equal(nodes.headers.get('content-type'), 'application/json');
  t.match(await settings(api.grpcPort), { maxConcurrentStreams: 1000 });
  t.match(
    await (await fetch(`${url}/version`)).json(),
    { apis: ['v1', 'v2'], node: 'node-1' },
    'the API port also serves /version',
  );
});

t.test('CONNMIX discovery: rejects unknown paths and methods, and names the correct port', async (t) => {
  const { get } = await open(t);
  t.match(await get('/metrics'), { status: 404, body: { E: { c: 105, m: /no such path: \/metrics; .*api\.port/ } } });
  t.match(await get('/constructor'), { status: 404 });
  const posted = await get('/version', { method: 'POST', body: 'x'.repeat(100_000) });
  t.match(posted, { status: 405, body: { E: { c: 105, m: 'method POST is not allowed for /version; use GET' } } });
  t.equal(posted.headers.get('allow'), 'GET, HEAD, OPTIONS');
  const { api } = await open(t);
  t.match(await raw(api.grpcPort, 'no HTTP at all\r\n\r\n', /400/), /^HTTP\/1\.1 400/);
});

t.test('CONNMIX discovery: parses and rejects requests like the API port', async (t) => {
  const { api } = await open(t);
  const answer = await RawHttp.open(api.grpcPort).then((client) =>
    client.request(request('POST /v1/mesh/publish', ['Content-Length: 5000000'], 'x'.repeat(5_000_000))),
  );
  t.match(
    answer,
    { status: 404, headers: { connection: 'close' } },
    'a client that is still sending its body receives the response',
  );
  const client = await RawHttp.open(api.grpcPort);
  t.equal((await client.request(request('GET http://localhost/version'))).status, 200);
  t.equal((await client.request(request('OPTIONS *'))).status, 204);
  t.equal((await client.request(request('GET /v1/nodes', [], '', '1.0'))).status, 200);
  t.match(await get('elsewhere.example'), { status: 421 }, 'an unknown Host header is refused');
  async function get(host: string) {
    const client = await RawHttp.open(api.grpcPort);
    return client.request(`GET /v1/nodes HTTP/1.1\r\nHost: ${host}\r\n\r\n`);
  }
});

t.test('CONNMIX discovery: distinguishes fragmented and pipelined HTTP/1.1 requests from gRPC', async (t) => {
  const { api, get } = await open(t);
  const socket = connect(api.grpcPort, '127.0.0.1').setNoDelay();
  let text = '';
  socket.on('data', (chunk) => {
    text += chunk;
  });
  // "P" is also the first byte of the HTTP/2 preface.
  for (const piece of [
    'P',
    'U',
    'T / HTTP/1.1\r\nhost: localhost\r\n\r\nGET /version HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n',
  ]) {
    await new Promise((resolve) => socket.write(piece, resolve));
    await new Promise(setImmediate);
  }
  await once(socket, 'close');
  t.match(text, /^HTTP\/1\.1 404[\s\S]*HTTP\/1\.1 200[\s\S]*"apis":\["v1"\]/);
  const silent = connect(api.grpcPort, '127.0.0.1').resume();
  await once(silent, 'connect');
  // Connections are accepted in order. Closing the port would reset one that has not been accepted yet.
  await get('/version');
  await Promise.all([once(silent, 'close'), api.close()]);
});

t.test('CONNMIX discovery: rejects unauthenticated and cross-origin requests', async (t) => {
  const { get } = await open(t, { users: [{ username: 'ann', password: 'secret', roles: ['read'] }] });
  const login = (text: string) => ({ headers: { authorization: `Basic ${Buffer.from(text).toString('base64')}` } });
  const refused = await get('/v1/nodes');
  t.match(refused, { status: 401, body: { E: { c: 102 } } });
  t.match(refused.headers.get('www-authenticate'), /^Basic/);
  t.equal((await get('/v1/nodes', login('ann:wrong'))).status, 401);
  t.match((await get('/v1/nodes', login('ann:secret'))).body, { nodes: [{}, {}] });
  const free = await open(t);
  t.match(await free.get('/v1/nodes', { headers: { origin: 'https://elsewhere.example' } }), { status: 403 });
});

t.test('CONNMIX discovery: selects the protocol under TLS by ALPN or by the first bytes', async (t) => {
  const tls = { cert: `${fixtures}first.cert.pem`, key: `${fixtures}first.key.pem` };
  const { api } = await open(t, { api: { tls } });
  const port = api.grpcPort;
  const request = httpsRequest({ port, path: '/version', rejectUnauthorized: false }).end();
  const [response] = await once(request, 'response');
  t.equal(response.statusCode, 200);
  response.destroy();
  for (const ALPNProtocols of [['h2'], undefined]) {
    const socket = connectTls({ port, rejectUnauthorized: false, ALPNProtocols });
    t.match(await settings(port, socket), { maxConcurrentStreams: 1000 }, `${ALPNProtocols}`);
  }
});
