/** One `socket` server of the configuration: raw TCP or TLS on node:net, with a protocol written in Lua. */
import { createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import type { ServerConfig } from '../../config/schema.js';
import { recordDrop } from '../../core/drop-reasons.js';
import type { Cancel } from '../../core/ports.js';
import { MeshError } from '../../errors.js';
import { type Endpoint, endpointText, remoteEndpoint } from '../../net/address.js';
import { KEEP_ALIVE_MS, openServer } from '../../net/listen.js';
import { awaitProxyHeader } from '../../net/proxy-protocol.js';
import { type PortCertificate, readCertificate, wrapTls } from '../../net/tls.js';
import type { TcpHandler } from '../handlers.js';
import { sweepIdle } from '../idle-timeout.js';
import { ListenerContext, type ServerOptions } from '../listener-context.js';
import { TcpConnection } from './connection.js';

/** The Node.js that can share a TCP port between processes (net's `reusePort`). */
const SHARES_SINCE = [22, 12];

/** Node's types do not know it yet. */
const SHARED: ListenOptions & { readonly reusePort: boolean } = { reusePort: true };

/** A client may close its half and still be answered. */
const SETTINGS = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };

export class TcpListener {
  readonly protocol = 'socket';
  readonly connections = new Map<string, TcpConnection>();
  private readonly config: ServerConfig;
  /** The real port, once open. */
  port: number;
  private readonly shared: ListenerContext<TcpHandler>;
  private readonly server: Server;
  /** For new connections; null where the server has no TLS. */
  private certificate: PortCertificate | null;
  /** Connections that are not a client's yet: the proxy has not said whom it speaks for, or TLS is not agreed. */
  private readonly early = new Set<Socket>();
  private readonly stopSweep: Cancel;
  private paused = false;

  constructor(private readonly options: ServerOptions<TcpHandler>) {
    const { config } = options;
    this.config = config;
    this.port = config.port;
    this.shared = new ListenerContext(options, 'socket');
    const { proxies } = options;
    this.certificate = readCertificate(config.tls);
    this.server = createServer(SETTINGS, (socket) => {
      const full = this.connections.size + this.early.size >= config.maxConnections;
      if (this.paused || full) return this.refuse(socket);
      const peer = remoteEndpoint(socket);
      if (proxies.trusts(peer.ip)) this.askProxy(socket, peer);
      else this.begin(socket, peer);
    });
    this.stopSweep = sweepIdle(
      options.clock,
      config,
      0,
      () => this.connections.values(),
      (tick) => {
        this.shared.tick = tick;
      },
    );
  }

  /** Opens the port; a MeshError says why it could not. */
  async open(): Promise<void> {
    const { bind } = this.config;
    const { share, log } = this.options;
    if (share && !canShare()) {
      throw new MeshError(
        'invalid_argument',
        `port ${this.port} on ${bind} can't be shared by several processes: socket servers need Node.js ${SHARES_SINCE.join('.')} for that, this is ${process.versions.node}`,
      );
    }
    this.port = await openServer(this.server, bind, this.port, share ? SHARED : {});
    this.server.on('error', (error) => log.error('client port failed', { port: this.port, error }));
  }

  /** A trusted proxy says first whom it speaks for, if it does. */
  private askProxy(socket: Socket, proxy: Endpoint): void {
    const settle = this.isEarly(socket);
    awaitProxyHeader(
      socket,
      (client) => {
        settle();
        this.begin(socket, client ?? proxy);
      },
      (header) => recordDrop(this.options, 'proxy_header', { address: proxy.ip, port: this.port, header }),
    );
  }

  /** Before TLS, where the server has it. */
  private begin(socket: Socket, client: Endpoint): void {
    if (this.certificate === null) return this.accept(socket, client);
    const secure = wrapTls(socket, this.certificate.context);
    const settle = this.isEarly(secure);
    secure.once('secure', () => {
      settle();
      this.accept(secure, client);
    });
  }

  /** Keeps a connection that is not a client's yet; a failure of it is its own concern. Returns what to call when it is one. */
  private isEarly(socket: Socket): () => void {
    const fail = () => socket.destroy();
    const forget = () => this.early.delete(socket);
    this.early.add(socket);
    socket.on('error', fail).on('close', forget);
    return () => {
      forget();
      socket.off('error', fail).off('close', forget);
    };
  }

  private refuse(socket: Socket): void {
    if (this.paused) this.shared.drop('no_descriptors');
    else
      recordDrop(this.options, 'connection_limit', { address: endpointText(remoteEndpoint(socket)), port: this.port });
    socket.destroy();
  }

  private accept(socket: Socket, client: Endpoint): void {
    const connection = new TcpConnection(this.options.newClientId(), endpointText(client), socket, this.shared);
    this.connections.set(connection.id, connection);
    let failure: string | null = null;
    // 'close' follows.
    socket.on('error', (error: NodeJS.ErrnoException) => {
      failure = error.code ?? error.message;
    });
    socket.on('end', () => connection.ended());
    socket.on('close', () => {
      this.connections.delete(connection.id);
      connection.closed(failure);
    });
    this.shared.script.connected(connection);
    // It was paused where a proxy spoke first; what comes now comes in a later turn.
    socket.on('data', (chunk) => connection.received(chunk)).resume();
  }

  /** Takes new files for new connections. */
  reloadTls(): void {
    this.certificate = readCertificate(this.config.tls);
  }

  /** Clients are closed as they come: a port of Node.js that is closed cannot be opened again. */
  pause(): void {
    this.paused = true;
  }

  resume(): boolean {
    this.paused = false;
    return true;
  }

  /** Takes no new clients from here on; those that are there stay. */
  stopListening(): void {
    this.server.close();
  }

  /** Ends everything at once. */
  close(): void {
    this.stopListening();
    this.stopSweep();
    for (const connection of this.connections.values()) connection.cut();
    for (const socket of this.early) socket.destroy();
  }
}

function canShare(): boolean {
  const [major, minor] = process.versions.node.split('.').map(Number);
  return major > SHARES_SINCE[0] || (major === SHARES_SINCE[0] && minor >= SHARES_SINCE[1]);
}
