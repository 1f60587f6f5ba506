/** A cluster of real nodes in this process that can be backed up while it runs, and restored as the manual describes. */
import { execFile } from 'node:child_process';
import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import type { RunningNode } from '../../../../src/node/running-node.js';
import { shipped } from '../../../adapters/centrifuge/servers.js';
import { luaFolder, post, startNode } from '../../../node/cluster.js';
import { TOKEN_SECRET } from '../../../node/tokens.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { MAIN, NODE } from '../../../support/program.js';
import { until } from '../../../support/until.js';

/** The indexes of the listeners in `addresses.clients`. */
export const LISTENERS = { webSocket: 0, centrifuge: 1, streams: 2, tcp: 3 } as const;

/** The default script for TCP has no positions, so this one passes each line to `conn:subscribe`. */
const TCP_SCRIPT = `
  local protocol = require "protocols.text"
  protocol_input, protocol_decode, protocol_encode = protocol.input, protocol.decode, protocol.encode
  function on_message(line)
    local conn, request = mix.socket.tcp(), mix.json_decode(line)
    conn:set_user("ann")
    local err, recovery = conn:subscribe(request.channel, request.options)
    conn:send(mix.json_encode(recovery or { error = err }) .. "\\n")
  end`;

export class RestorableCluster {
  nodes: RunningNode[] = [];
  gateway: RunningNode | null = null;
  private readonly root: string;
  private readonly ids: string[];

  constructor(
    t: Test,
    count: number,
    private readonly hasGateway = false,
  ) {
    this.root = temporaryDirectory(t);
    this.ids = Array.from({ length: count }, (_, i) => `node-${i + 1}`);
    writeFileSync(join(this.root, 'tcp.lua'), TCP_SCRIPT);
    t.teardown(() => this.stop());
  }

  /** The node that the clients use. */
  get entry(): RunningNode {
    return this.gateway ?? this.nodes.at(-1)!;
  }

  private startNode(id: string, settings: object): Promise<RunningNode> {
    const listener = { port: 0, bind: '127.0.0.1' };
    const ownAccess = [{ name: 'inherit_clients', value: false }];
    return startNode(id, {
      clients: {
        token: { hmacSecret: TOKEN_SECRET },
        subscribe: ['*'],
        publish: ['*'],
        latestOnly: [{ channels: ['latest.*'] }],
      },
      consumers: { maxPerChannel: 64, maxPerUserAndChannel: 200, maxPerUser: 10_000 },
      cluster: { seeds: [this.gateway ?? this.nodes[0]].flatMap((node) => node?.addresses.peers ?? []) },
      servers: [
        { ...listener, entry: `${luaFolder}entry.websocket.lua` },
        shipped({ allow_history_for_client: '*', cache_recovery: 'cache.*' }),
        { ...listener, protocol: 'durable-streams', read: ['*'], write: ['*'] },
        { ...listener, protocol: 'socket', entry: join(this.root, 'tcp.lua'), options: ownAccess },
      ],
      ...settings,
    });
  }

  async start(): Promise<void> {
    const history = [
      { channels: ['map.*'], durable: true, map: {} },
      { channels: ['short.*'], durable: true, size: 2, ttlSeconds: 3600 },
      { channels: ['log.*', 'latest.*', 'cache.*'], durable: true, size: 1000, ttlSeconds: 3600 },
    ];
    for (const id of this.ids) {
      const storage = { directory: join(this.root, id), bootstrap: this.ids.length };
      this.nodes.push(await this.startNode(id, { history, storage }));
    }
    if (this.hasGateway) this.gateway ??= await this.startNode('gateway', { node: { role: 'gateway' } });
    await until(() => this.nodes.every(({ mesh }) => mesh.storage.status()?.state === 'settled'));
    await until(async () => !(await this.call('history', { channel: 'log.ready' })).error);
  }

  async stop(): Promise<void> {
    await this.gateway?.close();
    this.gateway = null;
    await this.stopNodesWithDisks();
  }

  async stopNodesWithDisks(): Promise<void> {
    await Promise.all(this.nodes.splice(0).map((node) => node.close()));
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  async backUp(): Promise<void> {
    for (const [i, id] of this.ids.entries()) {
      const { api } = this.nodes[i].addresses;
      await promisify(execFile)(NODE, [MAIN, 'storage', 'backup', join(this.root, `backup-${id}`), '--api', api]);
    }
  }

  /** Call it while the nodes with disks are stopped. */
  replaceDirectories(): void {
    for (const id of this.ids) {
      rmSync(join(this.root, id), { recursive: true });
      cpSync(join(this.root, `backup-${id}`), join(this.root, id), { recursive: true });
    }
  }

  async restore(): Promise<void> {
    await this.stop();
    this.replaceDirectories();
    await this.start();
  }

  /** Calls a method of the HTTP API, and returns the body of the response. */
  async call(method: string, params: object) {
    return JSON.parse(await post(this.entry, `/v2/${method}`, params));
  }

  /** Publishes the strings as JSON in order, and returns their positions. */
  async publish(channel: string, texts: readonly string[]): Promise<string[]> {
    const positions: string[] = [];
    for (const text of texts)
      positions.push((await this.call('publish', { channel, data: `"${text}"`, asString: false })).position);
    return positions;
  }
}
