/** Starts redis-server or lumesh's Redis adapter, both for the same clients. */
import { openPublisher, RedisClient } from '../clients/redis.mjs';
import { freePort, startProgram, temporaryFolder } from '../lib/process.mjs';
import { programVersion, REDIS_SERVER } from '../lib/programs.mjs';
import { startLumesh } from './lumesh.mjs';

/** The slow-consumer limit for all systems. */
const BUFFER = 64 << 20;

export const redisVersion = () => programVersion('Redis', REDIS_SERVER, '--version');

function system(name, server, port) {
  return {
    name,
    servers: [server],
    address: () => ({ port, Client: RedisClient }),
    subscribe: (client, channel) => client.subscribe(channel),
    publisher: () => openPublisher(port),
    stop: () => server.stop(),
  };
}

/** Starts one lumesh node with a Redis listener. */
export async function startRedisAdapter() {
  const { servers, redis } = await startLumesh(1, { 'api.maxBackpressureBytes': BUFFER });
  return system('lumesh', servers[0], redis[0]);
}

export async function startRedis() {
  const port = await freePort();
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--appendonly', 'no'];
  args.push('--client-output-buffer-limit', `pubsub ${BUFFER} ${BUFFER} 60`);
  const isReady = (output) => output.includes('Ready to accept connections');
  return system('Redis', await startProgram(REDIS_SERVER, args, isReady, { cwd: temporaryFolder() }), port);
}
