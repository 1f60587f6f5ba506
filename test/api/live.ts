/** Starts an API with a fake backplane on free ports, and provides clients for it. */

import { once } from 'node:events';
import { connect } from 'node:net';
import type { Test } from 'tap';
import { WebSocket } from 'ws';
import { type Api, type ApiOptions, createApi } from '../../src/api/api.js';
import { Queue } from '../../src/api/queue/queue.js';
import { type ApiConfig, schema } from '../../src/config/schema.js';
import { AuditLog } from '../../src/core/monitoring/audit-log.js';
import { Arrivals } from '../support/arrivals.js';
import { FakeBackplane } from './fake-backplane.js';

export interface UserSetting {
  readonly username: string;
  readonly password?: string;
  readonly passwordHash?: string;
  readonly roles?: readonly string[];
  readonly channels?: readonly string[];
  readonly host?: string;
}

export interface LiveOptions {
  readonly api?: Partial<Omit<ApiConfig, 'http'>> & { readonly http?: Partial<ApiConfig['http']> };
  readonly users?: readonly UserSetting[];
  readonly metrics?: 'open' | 'users';
  readonly trustedProxies?: readonly string[];
  readonly queue?: { topicSize: number; maxTopics: number };
  readonly asset?: ApiOptions['asset'];
  readonly discovery?: ApiOptions['discovery'];
  readonly unfinished?: ApiOptions['unfinished'];
  readonly budgets?: ApiOptions['budgets'];
  readonly now?: () => number;
}

export interface Live {
  readonly api: Api;
  readonly mesh: FakeBackplane;
  readonly queue: Queue;
  readonly url: string;
  post(path: string, body: unknown, headers?: Record<string, string>): Promise<Response>;
  /** Sends a POST request and returns the status and body. */
  answer(path: string, body: unknown, headers?: Record<string, string>): Promise<[number, string]>;
  socket(headers?: Record<string, string>, path?: string): Promise<Client>;
}

export function accessOf(options: LiveOptions) {
  return schema.shape.access.parse({ users: options.users ?? [], metrics: options.metrics ?? 'open' });
}

export async function live(t: Test, options: LiveOptions = {}): Promise<Live> {
  const mesh = new FakeBackplane();
  const clock = { now: options.now ?? (() => performance.now()), defer: (fn: () => void) => void setImmediate(fn) };
  const queue = new Queue(
    mesh.nodeId,
    { topicSize: 2000, maxTopics: 100, maxBytes: 1e9, ...options.queue },
    clock,
    mesh,
  );
  const config = schema.shape.api.parse({ port: 0, grpcPort: 0, redisPort: 0, ...options.api });
  const access = accessOf(options);
  const api = await createApi({
    api: config,
    access,
    backplane: mesh,
    audit: new AuditLog(mesh, options.now ?? (() => performance.now())),
    queue,
    asset: options.asset,
    discovery: options.discovery,
    unfinished: options.unfinished,
    budgets: options.budgets,
    trustedProxies: options.trustedProxies,
    now: options.now,
  });
  await api.listen();
  t.teardown(() => api.close());
  const url = `http${config.tls.cert === '' ? '' : 's'}://127.0.0.1:${api.httpPort}`;
  const post = (path: string, body: unknown, headers: Record<string, string> = {}) =>
    fetch(url + path, { method: 'POST', body: typeof body === 'string' ? body : JSON.stringify(body), headers });
  return {
    api,
    mesh,
    queue,
    url,
    post,
    async answer(path, body, headers) {
      const response = await post(path, body, headers);
      return [response.status, await response.text()];
    },
    socket: (headers, path = '/ws/v1') => Client.open(`${url.replace('http', 'ws')}${path}`, headers),
  };
}

/** A WebSocket client that returns received messages in order. */
export class Client {
  private readonly arrivals = new Arrivals<string>();
  readonly closed: Promise<number>;

  private constructor(readonly ws: WebSocket) {
    this.closed = new Promise((resolve) => ws.once('close', (code) => resolve(code)));
    ws.on('message', (bytes) => this.arrivals.push(String(bytes)));
    ws.on('error', () => {});
  }

  static async open(url: string, headers: Record<string, string> = {}): Promise<Client> {
    const ws = new WebSocket(url, { headers, rejectUnauthorized: false });
    const client = new Client(ws);
    await once(ws, 'open');
    return client;
  }

  send(value: unknown): void {
    this.ws.send(typeof value === 'string' ? value : JSON.stringify(value));
  }

  next(): Promise<string> {
    return this.arrivals.next();
  }

  async request(value: unknown): Promise<string> {
    this.send(value);
    return this.next();
  }
}

/** Sends bytes to a port and returns the output once it matches `enough` or the connection closes. */
export function raw(port: number, bytes: string | Uint8Array, enough: RegExp): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    let text = '';
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1');
      if (enough.test(text)) socket.destroy();
    });
    socket.on('close', () => resolve(text));
    socket.on('error', () => {});
    socket.write(bytes);
  });
}
