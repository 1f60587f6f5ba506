/** An application on three node processes, with a backend that records its pushes and deadlines. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { TOKEN_SECRET } from '../../../node/tokens.js';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import type { NodeProcess } from '../../../processes/process.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { MAIN, NODE } from '../../../support/program.js';

const RUNBOOK = readFileSync(new URL('../../../../docs/backups.md', import.meta.url), 'utf8');

/** The variables with which the runbook starts the restored nodes. */
export const RUNBOOK_VARIABLES: Record<string, string> = Object.fromEntries(
  [...RUNBOOK.matchAll(/^ +(LUMESH_\w+)=(.+)$/gm)].map(([, name, value]) => [name, value]),
);

const SCRIPT = `
  local lots = require("deadlines")("deadlines:lots", function(name, data, key)
    return mix.http.request("POST", data.url, { body = mix.json_encode({ name = name, key = key }) })
  end)
  function on_message() end
  function on_call(request)
    local data = request.data
    if request.method == "cancel" then return lots.cancel(data.name) end
    return lots.set(data.name, data.seconds, { url = data.url })
  end`;

export const lumesh = async (...args: string[]): Promise<string> =>
  (await promisify(execFile)(NODE, [MAIN, ...args])).stdout;

export class Backend {
  readonly pushes: { id: string; data: string; source: object }[] = [];
  readonly deadlines: { name: string; key: string }[] = [];
  /** While this is false, pushes get status 503 and are not recorded. */
  acceptsPushes = true;
  url = '';

  static async start(t: Test): Promise<Backend> {
    const backend = new Backend();
    const server = createServer(async (request, response) => {
      const body = JSON.parse(await text(request));
      if (request.url === '/deadline') backend.deadlines.push(body);
      else if (backend.acceptsPushes) backend.pushes.push(...body.events);
      else response.statusCode = 503;
      response.end();
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => void server.close().closeAllConnections());
    backend.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return backend;
  }
}

export class DrillCluster extends DurableCluster {
  static async create(t: Test, backend: Backend, settings: string[] = []): Promise<DrillCluster> {
    const directory = temporaryDirectory(t);
    const durable = { durable: true, size: 100, ttlSeconds: '7d' };
    const listener = { port: 0, bind: '127.0.0.1' };
    const config = {
      clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['user:{user}'] },
      servers: [listener, { ...listener, entry: 'lots.lua', options: { inherit_clients: false } }],
      history: [
        { channels: ['deadlines:*', 'board'], durable: true, map: {} },
        { channels: ['user:*'], ...durable, forward: [{ to: 'push' }] },
        // One undelivered push fills the target, so the next one waits in its source.
        { channels: ['push'], ...durable, size: 1, whenFull: 'refuse' },
        { channels: ['room', 'orders', 'jobs*'], ...durable },
      ],
      consumers: { webhooks: [{ channel: 'push', consumer: 'notifier', url: `${backend.url}/push`, secret: 'drill' }] },
    };
    writeFileSync(join(directory, 'lumesh.yaml'), JSON.stringify(config));
    writeFileSync(join(directory, 'lots.lua'), SCRIPT);
    const cluster = new DrillCluster(t, settings);
    for (const node of await cluster.add(3)) {
      node.configFile = join(directory, 'lumesh.yaml');
      node.flags = node.flags.filter((flag) => !/^(servers|history)=/.test(flag));
    }
    return cluster;
  }

  /** Starts all nodes with these environment variables, and with clocks that are `minutes` ahead. */
  async startWith(variables: Record<string, string>, minutes: number): Promise<void> {
    for (const node of this.nodes) {
      node.preload = `Object.assign(process.env, ${JSON.stringify(variables)})`;
      node.clockErrorMs = minutes * 60_000;
    }
    await this.start();
    await this.settled();
  }

  /** Stops the nodes gracefully, so that they hold no leases afterwards. */
  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.end('SIGTERM')));
  }

  get entry(): NodeProcess {
    return this.nodes.at(-1)!;
  }

  /** Runs a command of the command line against the cluster. */
  command(...args: string[]): Promise<string> {
    return lumesh(...args, '--api', `http://${this.entry.addresses.api}`);
  }

  /** Calls a method of the HTTP API, and rejects if it fails. */
  async call(method: string, params: object) {
    const headers = { 'content-type': 'application/json' };
    const url = `http://${this.entry.addresses.api}/v2/${method}`;
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(params) });
    const body = await response.text();
    if (!response.ok) throw new Error(`${method} failed: ${body}`);
    return JSON.parse(body);
  }

  async history(channel: string): Promise<string[]> {
    return (await this.call('history', { channel })).messages.map(({ data }) => data);
  }

  async keys(channel: string): Promise<string[]> {
    return (await this.call('map.get', { channel })).entries.map(({ key }) => key).sort();
  }
}
