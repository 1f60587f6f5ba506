/**
 * Serves `/healthz` and `/readyz` on `api.healthPort`. The port has its own accept queue and connection limit, so a health
 * check does not compete with clients or backends.
 */
import cluster from 'node:cluster';
import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import type { ApiConfig } from '../config/schema.js';
import { recordDrop } from '../core/monitoring/drop-reasons.js';
import type { Log, Meter } from '../core/ports.js';
import { MeshError } from '../errors.js';
import { healthResponse } from '../listeners/http/health.js';
import { openServer, settingError } from '../net/listen.js';
import { awaitProxyHeader } from '../net/proxy-protocol.js';

/** A further connection replaces the oldest one, so that idle connections cannot keep a health check out. */
export const MAX_HEALTH_CONNECTIONS = 64;
/**
 * Node.js accepts one connection per listening socket in each event-loop iteration. A busy node has only a few iterations per
 * second, so with one socket, the checks of several load balancers would queue up.
 */
const LISTENING_SOCKETS = 16;
const NOT_FOUND = [404, 'This port serves only GET /healthz and GET /readyz.\n'] as const;
const WORDING = {
  connection_limit: {
    what: `The oldest connection to \`api.healthPort\` was closed because ${MAX_HEALTH_CONNECTIONS} were open.`,
    cure: 'Allow only health checks to reach that port.',
  },
  proxy_header: {
    what: 'A health check began with an invalid PROXY header.',
    cure: 'Check the PROXY protocol settings of the load balancer.',
  },
} as const;

export interface HealthPortDeps {
  readonly isReady: () => boolean;
  readonly log: Log;
  /** The supervisor has no metrics and does not limit its log rate, so it reports closed connections only at debug level. */
  readonly meter?: Meter;
}

/** Opens the port if it is configured, and returns a function that closes it. Throws a MeshError on failure. */
export async function openHealthPort(
  { bind, healthPort }: ApiConfig,
  { isReady, log, meter }: HealthPortDeps,
): Promise<() => void> {
  if (healthPort === 0) return () => {};
  // Some load balancers send no Host header.
  const http = createHttpServer({ requireHostHeader: false }, serveHealth(isReady));
  const sockets = new Set<Socket>();
  const drop = (socket: Socket, reason: keyof typeof WORDING): void => {
    const fields = { address: socket.remoteAddress ?? '', port: healthPort };
    if (meter === undefined) log.debug(WORDING[reason].what, fields);
    else recordDrop({ log, meter }, reason, fields, 1, WORDING[reason]);
    sockets.delete(socket);
    socket.destroy();
  };
  const accept = (socket: Socket): void => {
    const [oldest] = sockets;
    if (sockets.size >= MAX_HEALTH_CONNECTIONS) drop(oldest, 'connection_limit');
    sockets.add(socket);
    // Health checks often end with a reset.
    socket.on('error', () => {}).on('close', () => sockets.delete(socket));
    const serve = (): void => {
      http.emit('connection', socket);
      socket.resume();
    };
    // A load balancer may send a PROXY header with its checks too. The address in it is unused, so anyone may send one.
    awaitProxyHeader(socket, serve, () => drop(socket, 'proxy_header'));
  };
  const servers = await listen(bind, healthPort, accept).catch((error: Error) => {
    throw settingError('api.healthPort', error);
  });
  for (const server of servers)
    server.on('error', ({ message }) => log.warn('cannot accept a connection on api.healthPort', { error: message }));
  return () => {
    for (const server of servers) server.close();
    for (const socket of sockets) socket.destroy();
  };
}

/** Listens with several sockets, or with one if the operating system cannot share a port between them. */
async function listen(bind: string, port: number, accept: (socket: Socket) => void): Promise<Server[]> {
  const listenExclusively = async (): Promise<Server> => {
    const server = createServer(accept);
    await openServer(server, bind, port);
    return server;
  };
  // In node:cluster, the primary process owns the socket and passes its connections to the workers.
  if (cluster.isWorker) return [await listenExclusively()];
  // A shared socket would not notice that another node uses the port.
  const exclusive = await listenExclusively();
  // Another lookup of a host name would leave the port free for long enough that a second node passes this check too.
  const { address } = exclusive.address() as AddressInfo;
  exclusive.close();
  const servers = Array.from({ length: LISTENING_SOCKETS }, () => createServer(accept));
  try {
    for (const server of servers) await openServer(server, address, port, { reusePort: true });
    return servers;
  } catch (error) {
    for (const server of servers) server.close();
    if (!(error instanceof MeshError)) throw error;
    return [await listenExclusively()];
  }
}

function serveHealth(isReady: () => boolean): RequestListener {
  return ({ method = '', url = '' }, response) => {
    const [status, body] = healthResponse(method.toLowerCase(), url.split('?')[0], isReady) ?? NOT_FOUND;
    response.writeHead(status, {
      'content-type': 'text/plain; charset=utf-8',
      'content-length': body.length,
      'cache-control': 'no-store',
      connection: 'close',
    });
    response.end(body);
  };
}
