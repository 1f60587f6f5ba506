/**
 * Starts Centrifugo with Redis, or lumesh's Centrifuge adapter. Centrifugo's publishers use gRPC batches, its fastest
 * API.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { centrifugeAddress, subscribeCentrifuge } from '../clients/centrifuge.mjs';
import { openBatches } from '../clients/centrifugo-api.mjs';
import { goProgram } from '../lib/go-program.mjs';
import { accepts, freePort, startProgram, temporaryFolder } from '../lib/process.mjs';
import { startLumesh } from './lumesh.mjs';
import { redisVersion, startRedis } from './redis.mjs';

/** A binary built with `go install` does not report its version. */
const VERSION = 'v6.9.1';
const program = () => goProgram('centrifugo', 'github.com/centrifugal/centrifugo/v6', VERSION);

/** Returns null unless both Centrifugo and redis-server are available. */
export const centrifugoVersion = () =>
  program() && redisVersion() ? `Centrifugo ${VERSION}, redis ${redisVersion()}` : null;

/** `tls` holds the certificate and key for the client port. */
export async function startCentrifugo(count = 1, { tls = null } = {}) {
  const redis = await startRedis(1);
  const folder = temporaryFolder();
  const nodes = [];
  for (let i = 0; i < count; i++) {
    const [port, grpc] = await Promise.all([freePort(), freePort()]);
    const file = join(folder, `${i}.json`);
    writeFileSync(file, JSON.stringify(configOf(port, grpc, redis.address().port, tls)));
    const server = await startProgram(program(), ['-c', file], null, { cwd: folder });
    await Promise.all([accepts(port), accepts(grpc)]);
    nodes.push({ server, port, grpc });
  }
  const servers = [...nodes.map(({ server }) => server), ...redis.servers];
  return {
    name: 'Centrifugo',
    servers,
    apis: nodes.map((node) => node.port),
    address: (node = 0) => centrifugeAddress(nodes[node % count].port, tls !== null),
    subscribe,
    subscribeAll: subscribeCentrifuge,
    publisher: (node = 0) => openBatches(nodes[node % count].grpc),
    stop: () => Promise.all(servers.map((one) => one.stop())),
  };
}

const subscribe = (client, channel) => subscribeCentrifuge(client, [channel]);

const configOf = (port, grpc, redis, tls) => ({
  http_server: {
    address: '127.0.0.1',
    port,
    tls: tls ? { enabled: true, cert_pem: tls.cert, key_pem: tls.key } : { enabled: false },
  },
  grpc_api: { enabled: true, address: '127.0.0.1', port: grpc },
  http_api: { insecure: true },
  engine: { type: 'redis', redis: { address: `redis://127.0.0.1:${redis}` } },
  client: { allow_anonymous_connect_without_token: true, queue_max_size: 64 << 20, channel_limit: 10_000 },
  channel: { without_namespace: { allow_subscribe_for_anonymous: true, allow_subscribe_for_client: true } },
  usage_stats: { disabled: true },
  log: { level: 'warn' },
});

/** Starts `count` lumesh nodes with a Centrifuge listener. */
export async function startCentrifugeAdapter(count = 1) {
  const lumesh = await startLumesh(count, {}, { protocol: 'centrifuge' });
  return {
    ...lumesh,
    address: (node) => centrifugeAddress(lumesh.address(node).port),
    subscribe,
    subscribeAll: subscribeCentrifuge,
    publisher: (node) => lumesh.publisher(node, { json: true }),
  };
}
