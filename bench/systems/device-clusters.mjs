/**
 * Starts three nodes of lumesh or Centrifugo with the configuration of the offline inbox guide, behind one interface.
 * The variant `isLiveOnly` removes the history, and `hasPassword` makes the backend authenticate. `roundTripMs` delays
 * the traffic between lumesh's nodes, or between Centrifugo and Redis. `hasSocket` adds `publishOverSocket`, which
 * uses one connection: a WebSocket to lumesh, or gRPC to Centrifugo.
 */
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { unaryPublisher } from '../clients/centrifugo-api.mjs';
import { PUSHER_KEY, SECRET } from '../clients/device.mjs';
import { atDistance } from '../lib/distance.mjs';
import { accepts, freePorts, startProgram, temporaryFolder } from '../lib/process.mjs';
import { CENTRIFUGO_SERVER } from '../lib/programs.mjs';
import { waitFor } from '../lib/wait.mjs';
import { launch, ready } from './lumesh.mjs';
import { startRedis } from './redis.mjs';
import { selectedMain } from './release.mjs';

export const NODES = [0, 1, 2];
export const GATEWAY_ID = 'gateway';
const INBOX = { size: 1000, ttlSeconds: 604_800 };
const BUSY_CHANNELS = [
  { channels: ['hall:*'], presence: true },
  { channels: ['catalog'], map: {} },
];
/** The time limits of lumesh-client for one attempt and for a call. */
const [ATTEMPT_MS, CALL_MS] = [10_000, 30_000];
const BACKEND = { user: 'backend', password: SECRET };
const agent = new Agent({ keepAlive: true, timeout: 2 * ATTEMPT_MS });

/** Sends one request without retries. A network error or timeout resolves with `{ error }`, like an error response. */
function post(port, path, body, headers) {
  const signal = AbortSignal.timeout(ATTEMPT_MS);
  const options = { host: '127.0.0.1', port, path, method: 'POST', headers, agent, signal };
  return new Promise((resolve, reject) => request(options, resolve).on('error', reject).end(JSON.stringify(body)))
    .then(json)
    .catch((error) => ({ error }));
}

/** Throws the first error in a list of results. */
function checkResults(results) {
  const failed = results.find(({ error }) => error);
  if (failed) throw new Error(`a publish failed: ${failed.error.message}`);
}

const publishersOf = (client, socketClient) => ({
  publishOverSocket: ({ channel, data }) => socketClient.publish(channel, data),
  publish: ({ channel, data }) => client.publish(channel, data),
  publishWithoutKey: ({ channel, data }) => client.publish(channel, data, { idempotencyKey: null }),
  broadcast: async ({ channels, data }) => checkResults((await client.broadcast(channels, data)).results),
});

function historyRules({ hasMaps, hasForwarding, hasBusyChannels, isInMemory, isLiveOnly }) {
  const forward = hasForwarding ? [{ to: 'push:jobs', unacknowledgedSeconds: 2 }] : undefined;
  return [
    ...(isLiveOnly ? [] : [{ channels: ['user:*'], durable: !isInMemory, ...INBOX, forward }]),
    { channels: ['room:*'], presence: true },
    ...(hasBusyChannels ? BUSY_CHANNELS : []),
    ...(hasMaps ? [{ channels: ['board:*'], map: {} }] : []),
    ...(hasForwarding ? [{ channels: ['push:jobs'], durable: true, ttlSeconds: 300, size: 100_000 }] : []),
  ];
}

export async function startLumeshCluster(variant) {
  const main = selectedMain();
  const { workers = 1, replicas = 3, hasPassword = false } = variant;
  const hasDisks = !variant.isInMemory && !variant.isLiveOnly;
  const headers = hasPassword ? { authorization: `Basic ${btoa(`${BACKEND.user}:${BACKEND.password}`)}` } : {};
  const users = hasPassword ? [{ username: BACKEND.user, password: BACKEND.password, roles: ['read', 'write'] }] : [];
  const { Lumesh } = await import('lumesh-client');
  const [peers, apis, grpcs, redis, ports, pusherPorts] = await freePorts(6, NODES.length);
  const [[gatewayPeer]] = await freePorts(1, 1);
  const proxies = await atDistance([...peers, gatewayPeer], variant.roundTripMs);
  const peerAddresses = proxies.ports.map((port) => `127.0.0.1:${port}`);
  const advertised = (node) => (variant.roundTripMs ? peerAddresses[node] : undefined);
  const folder = temporaryFolder();
  const pusher = { protocol: 'pusher', apps: [{ id: '1', key: PUSHER_KEY, secret: SECRET, channelPrefix: 'app.' }] };
  const configOf = (node) => ({
    node: { id: `bench-${node + 1}` },
    cluster: {
      port: peers[node],
      advertise: advertised(node),
      seeds: peerAddresses.slice(0, NODES.length),
      ring: { replicas },
    },
    api: { port: apis[node], grpcPort: grpcs[node], redisPort: redis[node] },
    access: { users },
    servers: [
      { port: ports[node], bind: '127.0.0.1', centrifuge: true },
      ...(variant.protocols.includes('pusher') ? [{ port: pusherPorts[node], bind: '127.0.0.1', ...pusher }] : []),
    ],
    clients: { token: { hmacSecret: SECRET }, subscribe: ['user:{user}', 'room:*', 'hall:*', 'board:*'] },
    storage: hasDisks ? { directory: join(folder, String(node)), bootstrap: NODES.length } : undefined,
    history: historyRules(variant),
    channelGroups: variant.channelGroups,
    logging: { level: process.env.BENCH_LOG ? 'info' : 'warn' },
  });
  const servers = [];
  const startNode = async (node) => {
    const file = join(folder, `${node}.yaml`);
    writeFileSync(file, JSON.stringify(configOf(node)));
    // Each start renames the zone, as a reboot does.
    const machine = workers > 1 ? ['--workers', `${workers}`, '--set', `node.zone=boot-${randomUUID()}`] : [];
    servers[node] = await launch({ main, env: variant.envByNode?.[node] }, ['--config', file, ...machine]);
    await ready(apis[node], NODES.length * workers, headers);
  };
  await Promise.all(NODES.map(startNode));
  const clientOf = (apiPorts, scheme = 'http') =>
    new Lumesh({ url: apiPorts.map((port) => `${scheme}://127.0.0.1:${port}`), ...(hasPassword && BACKEND) });
  const socketClientOf = (apiPorts) => variant.hasSocket && clientOf(apiPorts, 'ws');
  const client = clientOf(apis);
  /** Resolves with the storage status of each node. */
  const settled = () =>
    waitFor('the storage to settle', async () => {
      const { nodes } = await client.call('storage.status', {});
      const isSettled = ({ state, storage }) => state === 'settled' && storage.members.length === nodes.length;
      return nodes.every(isSettled) && nodes.map(({ storage }) => storage);
    });
  if (hasDisks) await settled();
  return {
    servers,
    apis,
    client,
    startNode,
    settled,
    stopProxies: proxies.stop,
    /** Adds a node without a disk, and resolves with its process and the functions that publish through it. */
    async startGateway() {
      const [[port, grpcPort, redisPort, client]] = await freePorts(1, 4);
      const { storage: _, cluster, ...shared } = configOf(0);
      const file = join(folder, 'gateway.yaml');
      const config = {
        ...shared,
        node: { id: GATEWAY_ID, role: 'gateway' },
        cluster: { ...cluster, port: gatewayPeer, advertise: advertised(NODES.length) },
        api: { port, grpcPort, redisPort },
        servers: [{ ...shared.servers[0], port: client }],
      };
      writeFileSync(file, JSON.stringify(config));
      const server = await launch({ main }, ['--config', file]);
      await ready(port, NODES.length + 1, headers);
      return { server, publishers: publishersOf(clientOf([port]), socketClientOf([port])) };
    },
    hasConsumers: hasDisks,
    addresses: NODES.map((node) => ({ port: ports[node], pusherPort: pusherPorts[node] })),
    ...publishersOf(client, socketClientOf(apis)),
    /** Resolves with a list that is true for each confirmed message. */
    async batch(node, messages) {
      const publishes = messages.map((message) => ({ ...message, idempotencyKey: `key-${message.data.id}` }));
      const { results = [] } = await post(apis[node], '/v2/batch', { publishes }, headers);
      return results.map(({ error }) => !error);
    },
    async deaths(ignoredNode) {
      const { events } = await client.call('events.list', { limit: 1000 });
      return events.filter(({ event, fields }) => event === 'dead' && fields.member !== ignoredNode).length;
    },
  };
}

export async function startCentrifugoCluster({
  isLiveOnly = false,
  hasPassword = false,
  hasSocket = false,
  roundTripMs,
} = {}) {
  const headers = hasPassword ? { 'x-api-key': BACKEND.password } : {};
  const redis = await startRedis();
  const proxies = await atDistance([redis.address().port], roundTripMs);
  const [ports, grpcPorts] = await freePorts(2, NODES.length);
  const folder = temporaryFolder();
  const history = { history_size: INBOX.size, history_ttl: `${INBOX.ttlSeconds}s`, force_recovery: true };
  const namespaces = [
    { name: 'user', ...(!isLiveOnly && history) },
    { name: 'room', presence: true, join_leave: true, force_push_join_leave: true },
    { name: 'hall', presence: true },
  ];
  const configOf = (node) => ({
    http_server: { address: '127.0.0.1', port: ports[node] },
    websocket: { use_write_buffer_pool: true },
    http_api: hasPassword ? { key: BACKEND.password } : { insecure: true },
    grpc_api: { enabled: hasSocket, address: '127.0.0.1', port: grpcPorts[node], key: BACKEND.password },
    engine: { type: 'redis', redis: { address: `redis://127.0.0.1:${proxies.ports[0]}` } },
    client: { token: { hmac_secret_key: SECRET } },
    channel: {
      namespaces: namespaces.map((one) => ({
        ...one,
        allow_subscribe_for_client: true,
        allow_presence_for_subscriber: true,
      })),
    },
    usage_stats: { disabled: true },
    log: { level: 'warn' },
  });
  const servers = [...NODES.map(() => null), ...redis.servers];
  const startNode = async (node) => {
    const file = join(folder, `${node}.json`);
    writeFileSync(file, JSON.stringify(configOf(node)));
    servers[node] = await startProgram(CENTRIFUGO_SERVER, ['-c', file], null, { cwd: folder });
    await accepts(ports[node]);
  };
  await Promise.all(NODES.map(startNode));
  const withKey = (message) => ({ ...message, idempotency_key: `key-${message.data.id}` });
  const publishOverGrpc = unaryPublisher(grpcPorts[0], BACKEND.password);
  let current = 0;
  return {
    servers,
    startNode,
    stopProxies: proxies.stop,
    hasConsumers: false,
    addresses: ports.map((port) => ({ port })),
    /** Uses one node until it fails, and then retries on the next, as lumesh-client does. */
    async publish(message) {
      for (const deadline = performance.now() + CALL_MS; ; await sleep(100)) {
        const node = current;
        const { error } = await post(ports[node], '/api/publish', withKey(message), headers);
        if (!error) return;
        if (performance.now() > deadline) throw new Error(error.message);
        if (current === node) current = (node + 1) % NODES.length;
      }
    },
    publishOverSocket: (message) => publishOverGrpc(withKey(message)),
    publishWithoutKey: async (message) => checkResults([await post(ports[0], '/api/publish', message, headers)]),
    async broadcast(message) {
      const response = await post(ports[0], '/api/broadcast', withKey(message), headers);
      checkResults(response.result?.responses ?? [response]);
    },
    async batch(node, messages) {
      const commands = messages.map((message) => ({ publish: withKey(message) }));
      const { replies = [] } = await post(ports[node], '/api/batch', { commands, parallel: true }, headers);
      return replies.map(({ error }) => !error);
    },
  };
}
