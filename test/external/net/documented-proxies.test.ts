/** Runs the proxy configurations in docs/proxies.md in front of full nodes. The folder `failover` tests them during failures. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Centrifuge } from 'centrifuge';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import t, { type Test } from 'tap';
import { status } from '../../cli/running.js';
import { Client, post, startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { claimPorts } from '../../support/ports.js';
import { until } from '../../support/until.js';
import { browserPath, startBrowser } from '../console/browser.js';
import { startFront } from '../proxies.js';
import { configureProxy, PROXIES, type ProxyName } from './manual.js';

/** All nodes use the same port, as they would on separate hosts. */
const NODES = ['127.0.0.1', '127.0.0.2', '127.0.0.3'];
const MAX_CONNECTIONS = 8;

const INSTALLED = Object.entries(PROXIES).flatMap(([name, [command, flag]]) => {
  const skip = missing(command, flag);
  if (skip) t.pass(`${name}: passes on refusals`, { skip });
  return skip ? [] : [name as ProxyName];
});

/** Starts a proxy on the port `front`, for nodes that listen on `port` and `healthPort`. */
async function startProxy(t: Test, name: ProxyName, front: number, port: number, healthPort: number): Promise<void> {
  const address = `127.0.0.1:${front}`;
  const rewrite = (text: string) =>
    text
      .replaceAll('6785', String(healthPort))
      .replaceAll(/10\.0\.0\.(\d):6790/g, `127.0.0.$1:${port}`)
      .replace(/(listen |bind |=|^):?80\b/m, name === 'Caddy' ? `http://${address}` : `$1${address}`);
  const command = configureProxy(name, temporaryDirectory(t), { rewrite });
  await startFront(t, command, async () => (await status(address, '/readyz')) === 200);
}

/** Starts three nodes behind all installed proxies. */
async function startBehindProxies(t: Test) {
  const [port, healthPort, ...ports] = await claimPorts(2 + INSTALLED.length);
  const nodes = [];
  for (const [i, bind] of NODES.entries()) {
    const cluster = { seeds: nodes.map(({ addresses }) => addresses.peers) };
    const servers = [{ port, bind, centrifuge: true, maxConnections: MAX_CONNECTIONS }];
    const api = { bind, healthPort };
    nodes.push(
      await startNode(`node-${i + 1}`, {
        api,
        cluster,
        servers,
        clients: { subscribe: ['a'] },
        history: [{ channels: ['a'], size: 10 }],
      }),
    );
  }
  t.teardown(() => Promise.all(nodes.map((node) => node.close())));
  const proxies = INSTALLED.map((name, i) => ({ name, front: ports[i] }));
  await Promise.all(proxies.map(({ name, front }) => startProxy(t, name, front, port, healthPort)));
  /** Fills all nodes, and resolves with a function that makes room again. */
  const fill = async () => {
    const clients = [];
    const add = (address) =>
      Client.open(`${address}:${port}`).then(
        (client) => clients.push(client) > 0,
        () => false,
      );
    for (const address of NODES) for (let i = 0; i < MAX_CONNECTIONS; i++) await until(() => add(address));
    return () => clients.map((client) => client.close());
  };
  return { nodes, proxies, fill };
}

t.test('Documented proxies: pass on the refusals of full nodes, and the clients retry', async (t) => {
  const { nodes, proxies, fill } = await startBehindProxies(t);
  let makeRoom = await fill();
  for (const { name, front } of proxies) {
    const request = async (path, init) => {
      const response = await fetch(`http://127.0.0.1:${front}${path}`, init);
      return `${response.status} ${await response.text()}`;
    };
    const headers = { accept: 'text/event-stream' };
    for (const path of ['/sse?channel=a', '/connection/uni_sse', '/connection/sse?cf_connect={}'])
      t.match(await request(path, { headers }), /^200 retry: \d+\n: This server is full.*\n$/, `${name}: ${path}`);
    for (const path of ['/connection/http_stream', '/connection/uni_http_stream'])
      t.match(await request(path, { method: 'POST', body: '{}' }), /^503 This server is full/, `${name}: ${path}`);
    const endpoint = `http://127.0.0.1:${front}/connection/http_stream`;
    const client = new Centrifuge([{ transport: 'http_stream', endpoint }], { maxReconnectDelay: 500 });
    client.on('error', () => {}).connect();
    await new Promise((resolve) => client.once('error', resolve));
    makeRoom();
    await t.resolves(client.ready(30_000), `${name}: centrifuge-js retries`);
    client.disconnect();
    makeRoom = await fill();
  }
  await t.test('Chromium', { skip: browserPath === null && 'Chromium is not installed' }, async (t) => {
    const browser = await startBrowser();
    t.teardown(() => browser.close());
    const page = await browser.newPage();
    await page.goto(`http://${nodes[0].addresses.clients[0]}/healthz`);
    const urls = proxies.map(({ front }) => `http://127.0.0.1:${front}/sse?channel=a&lastEventId=-1`);
    await page.evaluate(`
      sources = ${JSON.stringify(urls)}.map((url) => new EventSource(url));
      next = (name) => Promise.all(sources.map((source) => new Promise((resolve) => source.addEventListener(name, resolve))));
      messages = next('message').then((events) => events.map(({ data }) => data));
      next('error').then(() => true)`);
    await post(nodes[0], '/v2/publish', { channel: 'a', data: 'hello' });
    makeRoom();
    t.strictSame(
      await page.evaluate('messages'),
      urls.map(() => 'hello'),
    );
  });
  makeRoom();
});

t.test('Documented proxies: clients log in although one node cannot reach the key set', async (t) => {
  const [port, healthPort, closedPort, ...fronts] = await claimPorts(3 + INSTALLED.length);
  const { publicKey, privateKey } = await generateKeyPair('ES256');
  const keySet = JSON.stringify({ keys: [await exportJWK(publicKey)] });
  const provider = createServer((_, response) => response.end(keySet));
  await once(provider.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void provider.close());
  for (const [i, bind] of NODES.entries()) {
    const jwksUrl = `http://127.0.0.1:${i === 0 ? closedPort : provider.address().port}/`;
    const settings = {
      api: { bind, healthPort },
      servers: [{ port, bind }],
      clients: { token: { jwksUrl, requiredClaims: { sub: 'ann' } } },
    };
    const node = await startNode(`node-${i + 1}`, settings);
    t.teardown(() => node.close());
  }
  const token = await new SignJWT({ sub: 'ann' })
    .setProtectedHeader({ alg: 'ES256' })
    .setExpirationTime('1h')
    .sign(privateKey);
  for (const [i, name] of INSTALLED.entries()) {
    await startProxy(t, name, fronts[i], port, healthPort);
    // The clients stay connected, so the failing node has the fewest connections.
    const clients = [];
    for (let attempt = 0; attempt < 18; attempt++) {
      const client = await Client.open(`127.0.0.1:${fronts[i]}`, `/?token=${token}`).catch(() => null);
      if (client !== null) clients.push(client);
    }
    t.ok(clients.length >= 9 && clients.length < 18, `${name}: ${clients.length} of 18 attempts succeed`);
    for (const client of clients) client.close();
  }
});
