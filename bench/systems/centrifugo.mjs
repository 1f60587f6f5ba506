/** Starts Centrifugo. Its publishers use gRPC batches, its fastest API. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { centrifugeAddress, subscribeCentrifuge } from '../clients/centrifuge.mjs';
import { openBatches } from '../clients/centrifugo-api.mjs';
import { atDistance } from '../lib/distance.mjs';
import { accepts, freePort, startProgram, temporaryFolder } from '../lib/process.mjs';
import { CENTRIFUGO_SERVER, programVersion } from '../lib/programs.mjs';
import { redisVersion, startRedis } from './redis.mjs';

/** Returns null unless both Centrifugo and redis-server are installed. */
export function centrifugoVersion() {
  const versions = [programVersion('Centrifugo', CENTRIFUGO_SERVER, 'version'), redisVersion()];
  return versions.includes(null) ? null : versions.join(', ');
}

/**
 * A single node uses the memory engine, and a cluster uses Redis, which is a round trip of `roundTripMs` away.
 * `channels` extends the options of all channels.
 */
export async function startCentrifugo(count = 1, channels = {}, { roundTripMs = 0 } = {}) {
  const redis = count > 1 ? await startRedis() : null;
  const broker = redis && (await atDistance([redis.address().port], roundTripMs));
  const folder = temporaryFolder();
  const nodes = [];
  for (let i = 0; i < count; i++) {
    const [port, grpc] = await Promise.all([freePort(), freePort()]);
    const file = join(folder, `${i}.json`);
    writeFileSync(file, JSON.stringify(configOf(port, grpc, broker?.ports[0], channels)));
    const server = await startProgram(CENTRIFUGO_SERVER, ['-c', file], null, { cwd: folder });
    await Promise.all([accepts(port), accepts(grpc)]);
    nodes.push({ server, port, grpc });
  }
  const servers = [...nodes.map(({ server }) => server), ...(redis?.servers ?? [])];
  return {
    name: 'Centrifugo',
    servers,
    apis: nodes.map((node) => node.port),
    address: (node = 0) => centrifugeAddress(nodes[node % count].port),
    subscribe,
    subscribeAll: subscribeCentrifuge,
    publisher: (node = 0) => openBatches(nodes[node % count].grpc),
    stop: () => Promise.all(servers.map((one) => one.stop())).then(() => broker?.stop()),
  };
}

const subscribe = (client, channel) => subscribeCentrifuge(client, [channel]);

const brokerOf = (redis) =>
  redis ? { type: 'redis', redis: { address: `redis://127.0.0.1:${redis}` } } : { type: 'memory' };

const configOf = (port, grpc, redis, channels) => ({
  http_server: { address: '127.0.0.1', port },
  websocket: { use_write_buffer_pool: true },
  grpc_api: { enabled: true, address: '127.0.0.1', port: grpc },
  http_api: { insecure: true },
  engine: brokerOf(redis),
  ...(channels.map && { map_broker: brokerOf(redis) }),
  client: { allow_anonymous_connect_without_token: true, queue_max_size: 64 << 20, channel_limit: 10_000 },
  channel: {
    without_namespace: { allow_subscribe_for_anonymous: true, allow_subscribe_for_client: true, ...channels },
  },
  usage_stats: { disabled: true },
  log: { level: 'warn' },
});
