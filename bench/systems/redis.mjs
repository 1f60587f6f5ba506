/** Starts redis-server, a Redis Cluster or lumesh's Redis adapter, all for the same clients. */
import { spawnSync } from 'node:child_process';
import { openPublisher, RedisClient } from '../clients/redis.mjs';
import { freePort, startProgram, temporaryFolder } from '../lib/process.mjs';
import { startLumesh } from './lumesh.mjs';

/** The slow-consumer limit for all systems. */
const BUFFER = 64 << 20;

export const redisVersion = () => {
  const { stdout, error } = spawnSync('redis-server', ['--version'], { encoding: 'utf8' });
  return error ? null : /v=(\S+)/.exec(stdout)?.[1];
};

function system(name, { servers, ports, countsAll, stop }) {
  return {
    name,
    servers,
    address: (node = 0) => ({ port: ports[node % ports.length], Client: RedisClient }),
    subscribe: (client, channel) => client.subscribe(channel),
    publisher: (node = 0) => openPublisher(ports[node % ports.length], countsAll),
    stop,
  };
}

/** Starts `count` lumesh nodes with a Redis listener. */
export async function startRedisAdapter(count = 1) {
  const { servers, redis, stop } = await startLumesh(count, { 'api.maxBackpressureBytes': BUFFER });
  return system('lumesh', { servers, ports: redis, countsAll: true, stop });
}

/** Starts one redis-server, or a Redis Cluster of `count` nodes. */
export async function startRedis(count = 1) {
  const ports = [];
  const servers = [];
  for (let i = 0; i < count; i++) {
    const port = await freePort();
    const cluster = count === 1 ? [] : ['--cluster-enabled', 'yes', '--cluster-port', await freePort()];
    const args = ['--port', port, '--bind', '127.0.0.1', '--save', '', '--appendonly', 'no', ...cluster];
    args.push('--client-output-buffer-limit', `pubsub ${BUFFER} ${BUFFER} 60`);
    const isReady = (output) => output.includes('Ready to accept connections');
    servers.push(await startProgram('redis-server', args.map(String), isReady, { cwd: temporaryFolder() }));
    ports.push(port);
  }
  if (count > 1) await formCluster(ports);
  const stop = () => Promise.all(servers.map((server) => server.stop()));
  return system('Redis', { servers, ports, countsAll: count === 1, stop });
}

async function formCluster(ports) {
  const cli = (...args) => spawnSync('redis-cli', args.map(String), { encoding: 'utf8' }).stdout;
  const nodes = ports.map((port) => `127.0.0.1:${port}`);
  const made = cli('--cluster', 'create', ...nodes, '--cluster-replicas', 0, '--cluster-yes');
  for (let tries = 0; tries < 100; tries++) {
    if (ports.every((port) => /cluster_state:ok/.test(cli('-p', port, 'cluster', 'info')))) return;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  throw new Error(`cannot form a Redis Cluster:\n${made}`);
}
