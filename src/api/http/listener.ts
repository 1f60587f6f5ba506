/** Listens on the API port, with or without TLS, and runs the timeout checks of all its connections. */
import { Socket } from 'node:net';
import type { Endpoint } from '../../net/address.js';
import { BackendPort, type BackendPortOptions } from '../../net/backend-port.js';
import { KEEP_ALIVE_MS, settingError } from '../../net/listen.js';
import { setSharedInterval } from '../../runtime/timers.js';
import { withTimeout } from '../../runtime/with-timeout.js';
import type { ClientAddressResolver } from '../auth/client-address.js';
import type { TlsContext } from '../tls-context.js';
import { createHttpServer, HttpConnection, type HttpConnectionDeps } from './connection.js';
import { ConnectionBatcher } from './connection-batcher.js';

export interface ListenerOptions extends Omit<HttpConnectionDeps, 'server' | 'onFinished' | 'onClosed'> {
  readonly maxHeaderBytes: number;
  readonly bind: string;
  readonly port: number;
  readonly certificate: TlsContext;
  /** True if the parent process owns the port and passes connections over IPC. */
  readonly shared: boolean;
  readonly clients: ClientAddressResolver;
  /** Maximum number of concurrent HTTP connections. */
  readonly maxConnections: number;
  /** Called when a connection is closed because of `maxConnections`. */
  refused(address: string): void;
  /** Called repeatedly while the port turns connections away because of an overload. */
  overloaded(): void;
  readonly sampled?: BackendPortOptions['sampled'];
}

/** An object that checks its timeouts once per tick. */
export interface Ticking {
  tick(now: number): void;
}

/** The IPC message that accompanies a passed connection. */
export const API_CONNECTION = 'lumesh: a connection of the API port';
/** The IPC message with which the parent process reports that it has closed waiting connections. */
export const API_OVERLOAD = 'lumesh: the API port is overloaded';

const TICK_MS = 1000;
/** At shutdown, idle connections stay open this long in case a request is already in transit. */
const IN_TRANSIT_MS = 50;
const ACCEPT_ITERATIONS = 30;

export class HttpListener {
  port = 0;
  /** Other components whose timeouts are checked on each tick, such as the WebSocket API. */
  readonly ticking = new Set<Ticking>();
  private readonly server: BackendPort;
  private readonly batcher: ConnectionBatcher;
  private readonly connections = new Set<HttpConnection>();
  /** Connections that are still reading requests or have a response pending. */
  private readonly active = new Set<HttpConnection>();
  private readonly deps: HttpConnectionDeps;
  private stopTimer: () => void = () => {};
  /** Called when the last active connection has finished. */
  private onIdle = (): void => {};

  constructor(private readonly options: ListenerOptions) {
    this.deps = {
      ...options,
      server: createHttpServer(options.maxHeaderBytes),
      onFinished: (connection) => this.finished(connection),
      onClosed: (connection) => {
        this.connections.delete(connection);
        this.finished(connection);
      },
    };
    this.batcher = new ConnectionBatcher(options.now);
    options.outbound.track(() => this.connections);
    this.server = new BackendPort({
      socketOptions: { allowHalfOpen: true, noDelay: true },
      accept: (socket) => this.accept(socket),
      room: () => options.maxConnections - this.connections.size,
      overloaded: options.overloaded,
      sampled: options.sampled,
    });
  }

  /** Opens the port, or throws a MeshError. */
  async listen(): Promise<void> {
    const { bind, port, shared } = this.options;
    this.stopTimer = setSharedInterval(TICK_MS, () => this.tick());
    this.port = port;
    if (shared) return void process.on('message', this.onHandedOver);
    try {
      this.port = await this.server.open(bind, port);
    } catch (error) {
      throw settingError('api.port', error as Error);
    }
  }

  /** Starts the connections that the port has held since an overload. */
  flush(timeoutMs: number): Promise<void> {
    return this.server.flush(timeoutMs);
  }

  private readonly onHandedOver = (message: unknown, socket: unknown): void => {
    if (message === API_OVERLOAD) return this.options.overloaded();
    // The socket is missing if the connection closed while it was being passed.
    if (message !== API_CONNECTION || !(socket instanceof Socket)) return;
    socket.allowHalfOpen = true;
    this.accept(socket.setNoDelay(true));
  };

  private accept(raw: Socket): void {
    if (this.isFull(raw)) return;
    raw.setKeepAlive(true, KEEP_ALIVE_MS);
    this.options.clients.accept(raw, (peer) =>
      this.begin(this.options.certificate.secured(raw, ['http/1.1']), peer, this.deps),
    );
  }

  /** Serves a connection that another listener accepted, with its own request handler. */
  adopt(socket: Socket, peer: Endpoint, serve: HttpConnectionDeps['serve']): void {
    if (this.isFull(socket)) return;
    socket.allowHalfOpen = true;
    this.begin(socket.setNoDelay(true), peer, { ...this.deps, serve });
  }

  private isFull(socket: Socket): boolean {
    if (this.connections.size < this.options.maxConnections) return false;
    this.options.refused(socket.remoteAddress ?? '');
    socket.destroy();
    return true;
  }

  private begin(socket: Socket, peer: Endpoint, deps: HttpConnectionDeps): void {
    const connection = new HttpConnection(socket, peer, deps);
    this.batcher.add(socket);
    this.connections.add(connection);
    this.active.add(connection);
  }

  private tick(): void {
    const now = this.options.now();
    // Timers run before I/O, so the check waits until the input that arrived during a stall has been read.
    setImmediate(() => {
      for (const connection of this.connections) connection.tick(now);
      for (const other of this.ticking) other.tick(now);
    });
  }

  private finished(connection: HttpConnection): void {
    this.active.delete(connection);
    if (this.active.size === 0) this.onIdle();
  }

  /** Stops accepting connections, waits up to `graceMs` for in-flight requests, and aborts the rest. */
  async close(graceMs: number): Promise<void> {
    // A connection that waits for its batch would appear idle, although its request has arrived.
    this.batcher.stop();
    // Closing the port resets the connections in the accept queue, so accept them first. Each event-loop iteration
    // accepts one.
    for (let turn = 0; turn < ACCEPT_ITERATIONS; turn++) await new Promise(setImmediate);
    this.server.close();
    await this.allFinished(IN_TRANSIT_MS);
    // Timers run before I/O, so the requests that arrived during a stall have not been read yet.
    await new Promise(setImmediate);
    process.off('message', this.onHandedOver);
    for (const connection of this.connections) connection.closeIfIdle();
    await this.allFinished(graceMs);
    for (const connection of this.connections) connection.abort();
    this.stopTimer();
  }

  private async allFinished(timeoutMs: number): Promise<void> {
    if (this.active.size === 0) return;
    await withTimeout(timeoutMs, (done) => {
      this.onIdle = done;
    });
  }
}
