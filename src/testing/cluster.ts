/** Runs an application's configuration as a private cluster in this process, for the duration of one test. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ConfigError } from '../config/errors.js';
import { type Loaded, loadConfig, type Origins } from '../config/load.js';
import type { Config, ServerConfig } from '../config/schema.js';
import type { Listeners } from '../listeners/listeners.js';
import { build, type NodeComponents } from '../node/build.js';
import { CleanupStack } from '../node/lifecycle/cleanup-stack.js';
import { run } from '../node/lifecycle/run.js';
import type { RunningNode } from '../node/running-node.js';
import type { NodeLog } from '../observability/log.js';
import type { ScriptFakes } from '../scripting/host.js';

export const LOOPBACK = '127.0.0.1';
const ROUND_TRIP = 'test.round_trip';
const GENERATED_SECRET = /^(clients\.token\.hmacSecret|cluster\.secret|access\.users\.\d+\.password)$/;
const TIMEOUT_MS = 60_000;

const ignore = (): void => undefined;
const randomSecret = (): string => randomBytes(32).toString('hex');

/**
 * Loads the application's configuration. The token and cluster secrets and the API passwords may be missing, as in a fresh clone, because tests
 * generate their own. An application that uses an identity provider gets an additional HMAC secret to sign test tokens with.
 */
export function loadTestConfig(origins: Origins): Loaded {
  const withSecrets = (paths: readonly string[]): Loaded =>
    loadConfig({ ...origins, flags: [...paths.map((path) => `${path}=${randomSecret()}`), ...(origins.flags ?? [])] });
  let loaded: Loaded;
  try {
    loaded = loadConfig(origins);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const paths = error.problems.map(({ path }) => path.replace(/File$/, ''));
    loaded = withSecrets(paths.filter((path) => GENERATED_SECRET.test(path)));
  }
  const { token } = loaded.config.clients;
  if (token.jwksUrl || token.rsaPublicKey || token.ecdsaPublicKey) token.hmacSecret ??= randomSecret();
  return loaded;
}

export class TestCluster {
  private readonly members: { readonly node: RunningNode; readonly components: NodeComponents }[] = [];
  private readonly secret = randomSecret();
  /** The temporary parent of the data directories. It is empty if no rule is durable. */
  private directory = '';
  private size = 0;

  constructor(
    private readonly loaded: Loaded,
    private readonly logFor: (nodeId: string) => NodeLog,
    private readonly scriptFakes: ScriptFakes,
  ) {}

  get config(): Config {
    return this.loaded.config;
  }

  get nodes(): RunningNode[] {
    return this.members.map(({ node }) => node);
  }

  /** Returns a running node by its number, which counts from 1. */
  node(number: number): RunningNode {
    const node = this.nodes.find(({ addresses }) => addresses.id === `node-${number}`);
    if (node !== undefined) return node;
    if (number <= this.size) throw new Error(`the test has stopped node ${number}; choose another node`);
    throw new Error(`node ${number} does not exist; give the test the option { nodes = ${number} }`);
  }

  /** Returns the scripts of one node, or of all running nodes. */
  scripts(of?: RunningNode): NodeComponents['scripts'] {
    return this.members.flatMap(({ node, components }) => (of === undefined || of === node ? components.scripts : []));
  }

  apiOf(node: RunningNode): NodeComponents['api'] {
    return this.members[this.nodes.indexOf(node)].components.api;
  }

  /** Starts the nodes, and waits until they accept clients and durable publishes. */
  async start(size: number): Promise<void> {
    this.size = size;
    if (this.config.history?.some(({ durable }) => durable))
      this.directory = mkdtempSync(join(tmpdir(), 'lumesh-test-'));
    for (let i = 0; i < size; i++) await this.addNode(size);
    if (this.directory === '') return;
    await waitUntil(
      () => this.nodes.every(({ mesh }) => mesh.storage.status()?.state === 'settled'),
      'durable channels did not become available',
    );
  }

  /** Ends a node's scripts and links at once, so that it runs no more callbacks and transfers no state. */
  halt(node: RunningNode): void {
    for (const script of this.scripts(node)) {
      script.close();
      Object.assign(script, { closed: ignore, message: ignore, received: ignore, defines: () => false });
    }
    node.mesh.stop();
  }

  /** Closes a node, and waits until the others continue without it. */
  async remove(node: RunningNode): Promise<void> {
    this.members.splice(this.nodes.indexOf(node), 1);
    await node.close();
    await waitUntil(
      () => this.nodes.every(({ mesh }) => mesh.cluster.members().length < this.nodes.length),
      `the other nodes did not remove ${node.addresses.id}`,
    );
  }

  private async addNode(bootstrap: number): Promise<void> {
    const id = `node-${this.members.length + 1}`;
    const seeds = this.nodes.map(({ addresses }) => addresses.peers);
    const storage = { ...this.config.storage, directory: this.directory && join(this.directory, id), bootstrap };
    const config = { ...isolate(this.config, id, seeds, this.secret), storage };
    // The file identifies a node's store, and a test node must not be mistaken for a real node with the same name.
    const loaded = { ...this.loaded, file: undefined, config };
    const cleanup = new CleanupStack();
    const options = { api: false, log: this.logFor(id), scriptFakes: this.scriptFakes };
    const components = await build(loaded, options, cleanup).catch(async (error) => {
      await cleanup.run();
      throw error;
    });
    listenOnLoopback(components.listeners);
    components.mesh.cluster.handle(ROUND_TRIP, (body, reply) => reply(true, body));
    const node = run(components, cleanup);
    this.members.push({ node, components });
    await node.ready;
  }

  /** Resolves after a request and its response have crossed every link between the nodes, in both directions. */
  async roundTrip(): Promise<void> {
    const request = (from: RunningNode, to: RunningNode) =>
      new Promise((resolve) => from.mesh.cluster.request(to.addresses.id, ROUND_TRIP, new Uint8Array(), resolve));
    await Promise.all(this.nodes.flatMap((from) => this.nodes.map((to) => request(from, to))));
  }

  /** Returns the sum of a statistic over the scripts of all nodes. */
  total(statistic: 'callbacks' | 'waiting' | 'connections'): number {
    return this.scripts().reduce((sum, script) => sum + script.stats()[statistic], 0);
  }

  async close(): Promise<void> {
    // A graceful leave would wait to transfer state to nodes that are also stopping.
    for (const { mesh } of this.nodes) mesh.stop();
    await Promise.all(this.nodes.map((node) => node.close()));
    if (this.directory !== '') await rm(this.directory, { recursive: true, force: true });
  }
}

async function waitUntil(isDone: () => boolean, failure: string): Promise<void> {
  const deadline = performance.now() + TIMEOUT_MS;
  while (!isDone()) {
    if (performance.now() > deadline) throw new Error(`${failure} within ${TIMEOUT_MS / 1000} s`);
    await delay(5);
  }
}

/** Replaces the settings that could reach a real cluster, collide with a running node or slow a test down. */
function isolate(config: Config, id: string, seeds: string[], secret: string): Config {
  const tls = { cert: '', key: '' };
  return {
    ...config,
    node: { ...config.node, id },
    cluster: {
      ...config.cluster,
      bind: LOOPBACK,
      port: 0,
      advertise: '',
      seeds,
      secret,
      bootstrap: 'auto',
      tls: { ...tls, ca: '' },
    },
    api: { ...config.api, tls },
    servers: config.servers.map((server) => ({ ...server, port: 0, tls })),
    lua: { ...config.lua, reloadSeconds: 0, shutdownGraceSeconds: 0 },
    drainSeconds: 0,
    acceptWhileDrainingSeconds: 0,
  };
}

/**
 * Binds the client listeners to loopback without changing `servers[].bind`. A local trial allows publishing on a
 * loopback listener, so changing the setting would let a test pass where production denies the request.
 */
function listenOnLoopback(listeners: Listeners): void {
  const local = <T extends Pick<ServerConfig, 'bind'>>(server: T): T => ({ ...server, bind: LOOPBACK });
  const listenWebSocket = listeners.listenWebSocket.bind(listeners);
  const listenSocket = listeners.listenSocket.bind(listeners);
  listeners.listenWebSocket = (server, ...rest) => listenWebSocket(local(server), ...rest);
  listeners.listenSocket = (server, ...rest) => listenSocket(local(server), ...rest);
}
