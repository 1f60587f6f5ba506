/** Real nodes with `cluster.witnessUrl`, and their clients and backends. */
import { once } from 'node:events';
import { connect } from 'node:net';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { Redis } from 'ioredis';
import t from 'tap';
import { packagePath } from '../../../../src/runtime/package-path.js';
import { ALONE, run, status } from '../../../cli/running.js';
import { Client, loadSettings, startMesh, startNode } from '../../../node/cluster.js';
import { Cluster, DEFAULT_TIMEOUTS } from '../../../processes/cluster.js';
import { startLoadBalancer } from '../../../processes/load-balancer.js';
import { claimPort } from '../../../support/ports.js';
import { until } from '../../../support/until.js';

const { Lumesh } = grpc.loadPackageDefinition(loadSync(packagePath('proto/lumesh.proto'))).lumesh.v1;

async function call({ addresses }, method, params = {}) {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
  const response = await fetch(`http://${addresses.api}/v2/${method}`, request);
  return { status: response.status, ...(await response.json()) };
}

const hasReadiness = ({ addresses }, code) => until(async () => (await status(addresses.api, '/readyz')) === code);
const closeOf = (emitter, event) => new Promise((resolve) => emitter.on('error', () => {}).once(event, resolve));

/** Each function resolves when the node has accepted the connection, with a promise of its end. */
const PROTOCOLS = {
  WebSocket: ({ clients }) => Client.open(clients[0]),
  'the WebSocket API': ({ api }) => Client.open(api, '/ws/v2'),
  async SSE({ clients }) {
    const response = await fetch(`http://${clients[0]}/sse?channel=news`);
    if (!response.ok) throw new Error(await response.text());
    return { closed: response.text().catch(() => {}) };
  },
  async TCP({ clients }) {
    const socket = connect(Number(clients[1].split(':')[1]), '127.0.0.1');
    const closed = closeOf(socket, 'close');
    socket.write('subscribe news\n');
    await Promise.race([once(socket, 'data'), closed.then(() => Promise.reject(new Error('closed')))]);
    return { closed };
  },
  async Redis({ redis }) {
    const client = new Redis(`redis://${redis}`, { retryStrategy: () => null });
    const closed = closeOf(client, 'end');
    await client.subscribe('news');
    return { closed };
  },
  async gRPC({ grpc: address }) {
    const client = new Lumesh(address, grpc.credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
    const stream = client.Subscribe({ channels: ['news'] }).resume();
    const closed = closeOf(stream, 'status').finally(() => client.close());
    await once(stream, 'metadata');
    return { closed };
  },
};

const connectAll = ({ addresses }) => Promise.all(Object.values(PROTOCOLS).map((open) => open(addresses)));

t.jobs = 4;

t.test('Witness: a node that is cut off sends everyone away, and serves again as the last survivor', async (t) => {
  let targets = [];
  const [secret, url] = await startLoadBalancer(t, () => targets);
  const servers = `servers=[{port: ${await claimPort()}, bind: 127.0.0.1}, {port: 0, bind: 127.0.0.1, protocol: tcp}]`;
  const cluster = await Cluster.start(3, (id) => [
    DEFAULT_TIMEOUTS,
    secret,
    ...(id === 'node-3' ? [url, servers] : []),
  ]);
  t.teardown(() => cluster.stop());
  const [one, two, victim] = cluster.nodes;
  targets = cluster.nodes.map(({ addresses }) => addresses.clients[0]);
  const connections = await connectAll(victim);

  for (const node of [one, two]) cluster.cut(victim, node);
  await hasReadiness(victim, 503);
  const [webSocket] = await Promise.all(connections.map(({ closed }) => closed));
  t.equal(webSocket.code, 1012);
  for (const [name, open] of Object.entries(PROTOCOLS)) await t.rejects(open(victim.addresses), `${name} is refused`);
  const message = { channel: 'news', data: 'hello' };
  for (const method of ['publish', 'tokens.revoke', 'tokens.restore', 'connections.close']) {
    const refusal = await call(victim, method, method === 'publish' ? message : { user: 'ann' });
    t.match(refusal, { status: 503, error: { code: 'not_ready', message: /cut off/ } }, method);
  }
  const { nodes } = await call(victim, 'nodes.list');
  t.match(
    nodes.find(({ self }) => self),
    { state: 'alive', reasons: [/cut off/] },
  );
  await cluster.agrees([one, two]);
  t.match(await call(one, 'tokens.revoke', { user: 'ann' }), {
    unconfirmed: [],
    warnings: [/declared dead \(node-3\)/, /no node has saved/],
  });

  await Promise.all([one, two].map((node) => node.end('SIGKILL')));
  await hasReadiness(victim, 200);
  await cluster.agrees([victim]);
  await connectAll(victim);
  t.match(await call(victim, 'publish', message), { status: 200, delivered: 4 });
});

t.test('Witness: a reload applies a new secret, and removing the URL makes the node serve again', async (t) => {
  const nodes = await startMesh(2, { cluster: { secret: 'new' } });
  t.teardown(() => Promise.all(nodes.map((node) => node.close())));
  // The seed refuses connections, as it would behind a firewall.
  const seeds = [`127.0.0.1:${await claimPort()}`];
  const witnessUrl = `http://${nodes[0].addresses.api}/readyz`;
  const alone = await startNode('alone', { cluster: { seeds, witnessUrl, secret: 'old' } });
  nodes.push(alone);
  const warnings = async () => (await call(alone, 'nodes.list')).nodes[0].warnings;
  await until(warnings);
  t.match(await warnings(), [/witnessUrl does not lead to this cluster.*status 200/]);
  t.strictSame(alone.notReadyReasons(), []);

  const rotated = { seeds, secret: 'new', previousSecret: 'old' };
  alone.reload(loadSettings('alone', { cluster: { ...rotated, witnessUrl } }));
  await hasReadiness(alone, 503);
  t.equal(await warnings(), undefined);
  t.match(alone.mesh.publish({ channel: 'news', data: Buffer.from('a'), binary: false }), { reason: 'not_ready' });
  alone.reload(loadSettings('alone', { cluster: rotated }));
  t.strictSame(alone.notReadyReasons(), []);
});

t.test('Witness: a node warns if the URL always leads to itself', async (t) => {
  const port = await claimPort();
  const cluster = { secret: 'shared', witnessUrl: `http://127.0.0.1:${port}/readyz` };
  const other = await startNode('other', { cluster: { secret: 'shared' } });
  const node = await startNode('asking', { api: { port }, cluster: { ...cluster, seeds: [other.addresses.peers] } });
  t.teardown(() => Promise.all([node.close(), other.close()]));
  const warnings = async () => (await call(node, 'nodes.list')).nodes.find(({ self }) => self).warnings;
  await until(warnings);
  t.match(await warnings(), [/only this machine responds/]);
  await other.close();
  await until(async () => (await warnings()) === undefined, 'a single node does not warn');
});

t.test('Witness: all worker processes of a machine stop serving, and reopen their shared port', async (t) => {
  const nodes = await startMesh(4, { cluster: { secret: 'shared' } });
  const seedPort = await claimPort();
  t.teardown(() => Promise.all(nodes.map((node) => node.close())));
  const settings = [
    DEFAULT_TIMEOUTS,
    'cluster.secret=shared',
    `cluster.seeds=127.0.0.1:${seedPort}`,
    `cluster.witnessUrl=http://${nodes[0].addresses.clients[0]}/readyz`,
  ];
  const running = run(t, ['node.id=w', ...ALONE, ...settings], { args: ['--workers', '2'], group: true });
  const { api, clients } = await running.line(({ msg }) => / worker processes share /.test(msg));
  const bothLog = (name) =>
    until(() => new Set(running.lines().flatMap(({ event, node }) => (event === name ? node : []))).size === 2, name);
  await bothLog('cut_off');
  t.equal(await status(api, '/readyz'), 503);
  await t.rejects(Client.open(clients[0]));
  // Once the seed responds, no node is missing, so the URL must lead to another cluster.
  nodes.push(await startNode('seed', { cluster: { secret: 'shared', port: seedPort } }));
  await bothLog('serving_again');
  await until(async () => (await status(clients[0], '/readyz')) === 200);
});
