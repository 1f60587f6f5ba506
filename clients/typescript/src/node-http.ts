/** Sends requests with `node:http`, which needs much less CPU time than the `fetch` of Node.js. */
import type { Agent } from 'node:http';
import type { Socket } from 'node:net';
import { type HeaderValues, type HttpResponse, MAX_IDLE_MS, type Post, type Stage } from './exchange.js';

const DIRECT_AGENT_OPTIONS = { keepAlive: true, timeout: MAX_IDLE_MS, proxyEnv: {} };
const IDLE_CHECK_INTERVAL_MS = 1000;
/** The agents for loopback addresses, by protocol. All clients share them, because a client is never closed. */
const directAgents: Record<string, Agent> = {};
/** The time of each socket's last response. The application's other sockets in the global agent have no entry. */
const usedAt = new WeakMap<Socket, number>();

function closeIdleSockets({ freeSockets = {} }: Agent, now: number): void {
  for (const socket of Object.values(freeSockets).flat())
    if (socket && now - (usedAt.get(socket) ?? now) > MAX_IDLE_MS) socket.destroy();
}

interface Route {
  readonly http: Pick<typeof import('node:http'), 'request' | 'globalAgent'>;
  readonly hostname: string;
  readonly port: string;
  /** Undefined stands for the global agent. */
  readonly agent: Agent | undefined;
}

/** Returns the module and the options that reach an address. */
export function routeTo(url: URL, isDirect: boolean): Route {
  const { protocol, port } = url;
  const http = protocol === 'https:' ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http');
  const hostname = url.hostname.replace(/^\[|\]$/g, '');
  directAgents[protocol] ??= new http.Agent(DIRECT_AGENT_OPTIONS);
  return { http, hostname, port, agent: isDirect ? directAgents[protocol] : undefined };
}

export function postWithNode(url: URL, headers: HeaderValues, isDirect: boolean): Post {
  const { http, hostname, port, agent } = routeTo(url, isDirect);
  const prefix = url.pathname.replace(/\/$/, '');
  let checkedAt = 0;
  return (path, body) => {
    const now = Date.now();
    if (Math.abs(now - checkedAt) > IDLE_CHECK_INTERVAL_MS) {
      checkedAt = now;
      closeIdleSockets(agent ?? http.globalAgent, now);
    }
    // The headers are copied, because a tracer may add its own.
    const request = http.request({
      method: 'POST',
      hostname,
      port,
      path: prefix + path,
      headers: { ...headers },
      agent,
    });
    let stage: Stage = 'connecting';
    request.on('socket', (socket) => {
      // Deno resends a request whose reused connection has closed, which would hide an attempt that may have been executed.
      if (stage !== 'connecting' && 'Deno' in globalThis) request.destroy(new Error('socket hang up'));
      else if (!socket.connecting) stage = 'waiting';
      else socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => (stage = 'waiting'));
    });
    const { promise: response, resolve, reject } = Promise.withResolvers<HttpResponse>();
    request.on('error', reject).on('response', (incoming) => {
      stage = 'waiting';
      if (incoming.socket) usedAt.set(incoming.socket, Date.now());
      const status = incoming.statusCode ?? 0;
      const retryAfter = status === 200 ? null : incoming.headers['retry-after'];
      let text = '';
      incoming.setEncoding('utf8').on('error', reject);
      incoming.on('data', (chunk) => (text += chunk)).on('end', () => resolve({ status, retryAfter, text }));
    });
    request.end(body);
    function abort(): void {
      const error = new Error('the request was aborted');
      request.destroy(error);
      // A request emits no error while it waits for a socket, such as a proxy's tunnel.
      reject(error);
    }
    return { response, stage: () => stage, abort };
  };
}
