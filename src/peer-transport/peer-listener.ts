/**
 * Listens for peer connections. It accepts the plain or TLS sockets itself and injects them into grpc-js, so that it
 * can limit unauthenticated connections and abort stalled ones.
 */

import cluster from 'node:cluster';
import { createServer, isIPv6, type Server as NetServer, type Socket } from 'node:net';
import { createServer as createTlsServer, type TLSSocket, type Server as TlsServer } from 'node:tls';
import { type ConnectionInjector, Server, ServerCredentials, type ServerDuplexStream } from '@grpc/grpc-js';
import type { Log, Meter } from '../core/ports.js';
import { BusyError, MeshError, messageOf } from '../errors.js';
import { listenHost } from '../net/listen.js';
import type { Certificates } from './certificates.js';
import { PATHS } from './dial.js';
import { HandshakeLimiter } from './handshake-limiter.js';
import type { GrpcStream } from './lane.js';
import { grpcOptions, type LinkLimits, type LinksOptions } from './options.js';
import { setReceiveWindow } from './receive-window.js';

type PeerCall = ServerDuplexStream<Buffer, Buffer>;

export interface ListenerEvents {
  /** `problem` is the reason to reject the caller before the handshake, or null to let it authenticate. */
  called(lane: 'control' | 'data', call: GrpcStream, remote: string, problem: string | null): void;
}

const IN_USE_ADVICE = cluster.isWorker
  ? "the workers of PM2's cluster mode or node:cluster cannot share this port, so run lumesh start --workers in fork mode, or set cluster.port to 0 and list other nodes in cluster.seeds"
  : 'another lumesh node or demo is probably running, so stop it or choose other ports';

const identity = (bytes: Buffer) => bytes;
const METHODS = { requestStream: true, responseStream: true } as const;
const CODEC = {
  requestSerialize: identity,
  requestDeserialize: identity,
  responseSerialize: identity,
  responseDeserialize: identity,
} as const;

export class PeerListener {
  private readonly server: Server;
  private readonly injector: ConnectionInjector;
  private readonly sockets = new Map<string, Socket>();
  private readonly handshakes: HandshakeLimiter;
  /**
   * The verification error of each connection with an untrusted certificate. Streams on such a connection are rejected
   * with that error before they are read.
   */
  private readonly certificateErrors = new Map<string, string>();
  private readonly accept: NetServer | TlsServer;

  constructor(
    private readonly options: LinksOptions,
    private readonly limits: LinkLimits,
    private readonly certificates: Certificates | null,
    private readonly log: Log,
    private readonly meter: Meter,
    events: ListenerEvents,
  ) {
    const called = (lane: 'control' | 'data', call: PeerCall) => {
      setReceiveWindow(call, limits.windowBytes);
      const remote = call.getPeer();
      events.called(lane, call as unknown as GrpcStream, remote, this.certificateErrors.get(remote) ?? null);
    };
    this.handshakes = new HandshakeLimiter(limits, log, meter);
    this.server = new Server(grpcOptions(limits));
    this.server.addService(
      {
        Control: { path: PATHS.control, ...METHODS, ...CODEC },
        Data: { path: PATHS.data, ...METHODS, ...CODEC },
      },
      {
        Control: (call: PeerCall) => called('control', call),
        Data: (call: PeerCall) => called('data', call),
      },
    );
    this.injector = this.server.createConnectionInjector(ServerCredentials.createInsecure());
    this.accept = this.createAccept();
  }

  /** Starts listening and resolves to the port. Rejects with a MeshError that names the address on failure. */
  listen(): Promise<number> {
    const { bind, port } = this.options;
    return new Promise((resolve, reject) => {
      this.accept.once('error', (error: NodeJS.ErrnoException) => {
        const where = isIPv6(bind) ? `[${bind}]:${port}` : `${bind}:${port}`;
        const why = error.code === 'EADDRINUSE' ? `address already in use; ${IN_USE_ADVICE}` : error.message;
        const Type = error.code === 'EACCES' ? MeshError : BusyError;
        reject(new Type('invalid_argument', `cannot listen on ${where} (cluster.bind, cluster.port): ${why}`));
      });
      // Without `exclusive`, the nodes in the workers of node:cluster would share one address and never meet.
      this.accept.listen({ host: listenHost(bind), port, backlog: 511, exclusive: true }, () => {
        resolve((this.accept.address() as { port: number }).port);
      });
    });
  }

  /** Removes the handshake limits from a socket that now belongs to an open link. */
  adopt(remote: string): void {
    this.handshakes.remove(remote);
  }

  destroySocket(remote: string): void {
    this.sockets.get(remote)?.destroy();
  }

  /** Stops listening and destroys the remaining connections. */
  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.accept.close(() => resolve()));
    this.handshakes.close();
    for (const socket of this.sockets.values()) socket.destroy();
    this.injector.destroy();
    this.server.forceShutdown();
    await closed;
  }

  private createAccept(): NetServer | TlsServer {
    if (this.certificates === null) {
      return createServer({ noDelay: true, keepAlive: true }, (socket) => {
        this.arrived(socket);
        this.injector.injectConnection(socket);
      });
    }
    const server = createTlsServer({
      ...this.certificates.pem,
      minVersion: 'TLSv1.2',
      ALPNProtocols: ['h2'],
      requestCert: true,
      rejectUnauthorized: false,
      handshakeTimeout: this.limits.openMs,
      noDelay: true,
      keepAlive: true,
    });
    server.on('connection', (socket: Socket) => this.arrived(socket));
    server.on('secureConnection', (socket: TLSSocket) => {
      if (!socket.authorized) {
        this.certificateErrors.set(remoteOf(socket), `has an untrusted certificate: ${socket.authorizationError}`);
      }
      this.injector.injectConnection(socket);
    });
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket & { _parent?: Socket }) => {
      // The client disconnected, as a port check or a canceled duplicate dial does.
      if (error.code === 'ECONNRESET') return;
      this.meter.count('drops_total', 1, 'peer_denied');
      // The TLS socket has lost its remote address by now, but the underlying socket still has it.
      const remote = remoteOf(socket._parent ?? socket);
      const why = `TLS: ${messageOf(error)}`;
      this.log.warn('refused a connection to cluster.port', { event: 'limit', reason: 'peer_denied', remote, why });
    });
    this.certificates.onChange((pem) => server.setSecureContext({ ...pem, minVersion: 'TLSv1.2' }));
    return server;
  }

  private arrived(socket: Socket): void {
    const remote = remoteOf(socket);
    socket.on('error', () => {});
    this.sockets.set(remote, socket);
    this.handshakes.add(socket, remote);
    socket.once('close', () => {
      // A newer socket may have the same key. Sockets that were reset before they were accepted have no address, so
      // they share one key.
      if (this.sockets.get(remote) !== socket) return;
      this.adopt(remote);
      this.sockets.delete(remote);
      this.certificateErrors.delete(remote);
    });
  }
}

/** Formats the address as grpc-js's getPeer() does, so that a call can be matched to its socket. */
function remoteOf(socket: Socket): string {
  return `${socket.remoteAddress}:${socket.remotePort}`;
}
