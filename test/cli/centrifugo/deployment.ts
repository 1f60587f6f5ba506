/** Starts lumesh with a converted configuration, or Centrifugo with the original one, behind one interface. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import type { Test } from 'tap';
import { stringify } from 'yaml';
import { loadConfig } from '../../../src/config/load.js';
import { missingSettings } from '../../../src/node/checks/missing-settings.js';
import { createNodeFrom } from '../../../src/node/index.js';
import type { RunningNode } from '../../../src/node/running-node.js';
import { callApi } from '../../adapters/centrifuge/map-copy.js';
import { RawClient } from '../../adapters/centrifuge/proxy-backend.js';
import { sign } from '../../adapters/centrifuge/servers.js';
import { quietLog } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { currentTuning } from '../../support/long-timeouts.js';
import { claimPorts } from '../../support/ports.js';
import { until } from '../../support/until.js';
import type { Migration } from './migration.js';

export const API_KEY = 'the key of the backend';

export class Server {
  constructor(
    readonly t: Test,
    readonly address: string,
    readonly apiAddress: string,
    readonly stop: () => Promise<unknown>,
  ) {}

  get url(): string {
    return `ws://${this.address}/connection/websocket`;
  }

  async open(url = this.url, headers = {}): Promise<RawClient> {
    const client = await RawClient.open(url, headers);
    this.t.teardown(() => client.socket.terminate());
    return client;
  }

  async login(user: string, claims = {}): Promise<RawClient> {
    const client = await this.open();
    await client.call('connect', { token: await sign({ sub: user, ...claims }) });
    return client;
  }

  call(method: string, request: object) {
    return callApi(this.apiAddress, method, request, API_KEY);
  }
}

export async function startLumesh(t: Test, { settings }: Migration, count: number): Promise<Server[]> {
  // The nodes use free loopback ports, so the addresses of the operator's file are only validated.
  t.strictSame(
    missingSettings(loadConfig({ settings }), [], () => true),
    [],
  );
  const nodes: RunningNode[] = [];
  t.teardown(() => Promise.all(nodes.map((node) => node.close())));
  for (let i = 0; i < count; i++) {
    const file = join(temporaryDirectory(t), 'lumesh.yaml');
    const local = { bind: '127.0.0.1', port: 0 };
    const seeds = nodes.slice(0, 1).map(({ addresses }) => addresses.peers);
    const own = {
      cluster: { ...settings.cluster, ...local, seeds },
      api: { ...settings.api, ...local, grpcPort: 0, redisPort: 0 },
      servers: [{ ...settings.servers[0], ...local }],
    };
    writeFileSync(file, stringify({ drainSeconds: 0, ...settings, ...own }));
    const loaded = loadConfig({ file, env: process.env });
    nodes.push(await createNodeFrom(loaded, { log: quietLog(), tuning: currentTuning() }));
  }
  await Promise.all(nodes.map(({ ready }) => ready));
  return nodes.map((node) => new Server(t, node.addresses.clients[0], node.addresses.api, () => node.close()));
}

export async function startCentrifugo(t: Test, program: string, config, count: number): Promise<Server[]> {
  const [redisPort, ...ports] = await claimPorts(1 + 2 * count);
  const { engine, http_server } = config;
  const usesRedis = engine?.type === 'redis';
  if (usesRedis)
    await startProcess(t, redisPort, 'redis-server', ['--bind', '127.0.0.1', '--port', `${redisPort}`, '--save', '']);
  const servers: Server[] = [];
  for (let i = 0; i < count; i++) {
    const port = ports[2 * i];
    const apiPort = http_server?.internal_port ? ports[2 * i + 1] : port;
    const file = join(temporaryDirectory(t), 'config.json');
    const own = {
      http_server: { ...http_server, address: '127.0.0.1', port, internal_port: `${apiPort}` },
      usage_stats: { disabled: true },
      ...(usesRedis && { engine: { ...engine, redis: { address: `127.0.0.1:${redisPort}` } } }),
    };
    writeFileSync(file, JSON.stringify({ ...config, ...own }));
    const stop = await startProcess(t, port, program, ['--config', file]);
    await until(() => isListening(apiPort));
    servers.push(new Server(t, `127.0.0.1:${port}`, `127.0.0.1:${apiPort}`, stop));
  }
  return servers;
}

/** Resolves when the process listens on `port`, with a function that shuts it down. */
async function startProcess(t: Test, port: number, program: string, args: string[]) {
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'ignore'] });
  const exited = once(child, 'close');
  let output = '';
  child.stdout.on('data', (text) => (output += text));
  t.teardown(() => child.kill('SIGKILL') && exited);
  await until(() => child.exitCode !== null || isListening(port));
  if (child.exitCode !== null) throw new Error(`${program} exited: ${output}`);
  return () => (child.kill() ? exited : Promise.resolve());
}

function isListening(port: number): Promise<boolean> {
  const socket = createConnection(port, '127.0.0.1');
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}
