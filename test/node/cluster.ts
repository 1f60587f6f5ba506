/** Helpers that start real nodes in this process on free ports and connect real clients to them. */
import { fileURLToPath } from 'node:url';
import { type ClientOptions, WebSocket } from 'ws';
import { type DeepPartial, type Loaded, loadConfig } from '../../src/config/load.js';
import type { Config } from '../../src/config/schema.js';
import type { Resolver } from '../../src/core/ports.js';
import { createNodeFrom } from '../../src/node/index.js';
import type { RunningNode } from '../../src/node/running-node.js';
import type { NodeLog } from '../../src/observability/log.js';
import { Arrivals } from '../support/arrivals.js';
import { currentTuning } from '../support/long-timeouts.js';
import { withRetention } from '../support/retention.js';
import { withOpenChoices } from './choices.js';

export const luaFolder = fileURLToPath(new URL('../../lua/', import.meta.url));

/** Returns a logger that appends to `lines` and prints nothing. */
export function quietLog(lines: { level: string; message: string; fields?: unknown }[] = []): NodeLog {
  const write = (level: string) => (message: string, fields?: unknown) => void lines.push({ level, message, fields });
  return {
    debug: write('debug'),
    info: write('info'),
    warn: write('warn'),
    error: write('error'),
    change: () => undefined,
  };
}

/** Starts a node on free ports and waits until it is ready. `settings` override the test defaults. */
export async function startNode(
  id: string,
  settings: DeepPartial<Config> = {},
  log = quietLog(),
): Promise<RunningNode> {
  const node = await joiningNode(id, settings, log);
  await node.ready;
  return node;
}

/** Starts a node without waiting until it is ready. */
export function joiningNode(
  id: string,
  settings: DeepPartial<Config> = {},
  log = quietLog(),
  names?: Resolver,
): Promise<RunningNode> {
  return createNodeFrom(loadSettings(id, settings), { log, names, tuning: currentTuning() });
}

/**
 * Returns the configuration of a test node. It keeps the default `cluster.profile`, because with `local`, nodes that share a busy
 * event loop declare each other dead.
 */
export function loadSettings(id: string, settings: DeepPartial<Config>): Loaded {
  const loaded = loadConfig({
    settings: {
      drainSeconds: 0,
      ...withRetention(settings),
      node: { id, ...settings.node },
      cluster: { port: 0, ...settings.cluster },
      api: { port: 0, grpcPort: 0, redisPort: 0, ...settings.api },
      servers: settings.servers ?? [{ port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua` }],
    },
  });
  return withOpenChoices(loaded);
}

/** Starts a cluster of `count` ready nodes, named node-1 to node-n. */
export async function startMesh(
  count: number,
  settings: DeepPartial<Config> = {},
  log = quietLog(),
): Promise<RunningNode[]> {
  const first = await startNode('node-1', settings, log);
  const cluster = { ...settings.cluster, seeds: [first.addresses.peers] };
  const others = await Promise.all(
    Array.from({ length: count - 1 }, (_, i) => startNode(`node-${i + 2}`, { ...settings, cluster }, log)),
  );
  return [first, ...others];
}

/** A WebSocket client that buffers incoming messages until the test reads them. */
export class Client {
  private readonly arrivals = new Arrivals<{ data: Buffer; binary: boolean }>();
  readonly closed: Promise<{ code: number; reason: string }>;

  private constructor(readonly socket: WebSocket) {
    socket.on('message', (data: Buffer, binary: boolean) => this.arrivals.push({ data, binary }));
    this.closed = new Promise((resolve) =>
      socket.on('close', (code, reason) => resolve({ code, reason: reason.toString() })),
    );
  }

  static async open(address: string, path = '/', options: ClientOptions = {}): Promise<Client> {
    const socket = new WebSocket(`ws://${address}${path}`, options);
    const client = new Client(socket);
    await new Promise<void>((resolve, reject) => {
      socket.once('open', resolve);
      socket.once('error', reject);
    });
    return client;
  }

  send(value: unknown): void {
    this.socket.send(typeof value === 'string' || Buffer.isBuffer(value) ? value : JSON.stringify(value));
  }

  next(): Promise<{ data: Buffer; binary: boolean }> {
    return this.arrivals.next();
  }

  async text(): Promise<string> {
    return (await this.next()).data.toString();
  }

  /** Sends a request to the default script and returns the response. */
  async request(request: unknown): Promise<Record<string, unknown>> {
    this.send(request);
    return JSON.parse(await this.text());
  }

  /** Returns all unread messages. */
  rest(): Buffer[] {
    return this.arrivals.rest().map(({ data }) => data);
  }

  close(): void {
    this.socket.close();
  }
}

/** Posts to the HTTP API and returns the response body as text. */
export async function post(node: RunningNode, path: string, body: unknown): Promise<string> {
  const response = await fetch(`http://${node.addresses.api}${path}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: typeof body === 'string' ? body : JSON.stringify(body),
  });
  return response.text();
}
