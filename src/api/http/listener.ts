/**
 * The API port itself: accepts connections, plain or with TLS, and looks at the clock for all of them. Certificates are exchanged
 * for new connections only.
 */
import { createServer, type Server, Socket } from 'node:net';
import { MeshError } from '../../errors.js';
import type { Endpoint } from '../../net/address.js';
import { KEEP_ALIVE_MS, openServer } from '../../net/listen.js';
import { setSharedInterval } from '../../runtime/timers.js';
import { withTimeout } from '../../runtime/with-timeout.js';
import type { ClientAddressResolver } from '../auth/client-address.js';
import type { TlsContext } from '../tls-context.js';
import { createHttpServer, HttpConnection, type HttpConnectionDeps } from './connection.js';

export interface ListenerOptions extends Omit<HttpConnectionDeps, 'server' | 'onFinished' | 'onClosed'> {
  readonly maxHeaderBytes: number;
  readonly bind: string;
  readonly port: number;
  readonly certificate: TlsContext;
  /** The port is open in the process that forked this one, which hands over connections as messages. */
  readonly shared: boolean;
  readonly clients: ClientAddressResolver;
  /** HTTP connections at the same time. */
  readonly maxConnections: number;
  /** Tells of a connection that was closed because there are too many. */
  refused(address: string): void;
}

/** What is asked at every tick of the clock. */
export interface Ticking {
  tick(now: number): void;
}

/** What a connection that is handed over comes with. */
export const API_CONNECTION = 'lumesh: a connection of the API port';

const TICK_MS = 1000;
/** At the end a connection without a request is kept so long: its client may have sent one, and could not know. */
const ON_ITS_WAY_MS = 50;
const LAST_TURNS = 30;

export class HttpListener {
  port = 0;
  /** Whatever else lives on accepted sockets, and ends in time. */
  readonly ticking = new Set<Ticking>();
  private readonly server: Server;
  private readonly connections = new Set<HttpConnection>();
  /** Those of them that still read requests or have an answer to come. */
  private readonly speaking = new Set<HttpConnection>();
  private readonly shell: HttpConnectionDeps;
  private rest: () => void = () => {};
  /** Called when the last of `speaking` has finished. */
  private silent = (): void => {};

  constructor(private readonly options: ListenerOptions) {
    this.shell = {
      ...options,
      server: createHttpServer(options.maxHeaderBytes),
      onFinished: (connection) => this.finished(connection),
      onClosed: (connection) => {
        this.connections.delete(connection);
        this.finished(connection);
      },
    };
    this.server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.accept(socket));
  }

  /** Opens the port; a MeshError says why it could not. */
  async listen(): Promise<void> {
    const { bind, port, shared } = this.options;
    this.rest = setSharedInterval(TICK_MS, () => this.tick());
    this.port = port;
    if (shared) return void process.on('message', this.onHandedOver);
    try {
      this.port = await openServer(this.server, bind, port);
    } catch (error) {
      throw new MeshError('invalid_argument', `api.port: ${(error as Error).message}`);
    }
  }

  private readonly onHandedOver = (message: unknown, socket: unknown): void => {
    // Without a socket: the connection was closed on its way here.
    if (message !== API_CONNECTION || !(socket instanceof Socket)) return;
    socket.allowHalfOpen = true;
    this.accept(socket.setNoDelay(true));
  };

  private accept(raw: Socket): void {
    if (this.isFull(raw)) return;
    raw.setKeepAlive(true, KEEP_ALIVE_MS);
    this.options.clients.accept(raw, (peer) =>
      this.begin(this.options.certificate.secured(raw, ['http/1.1']), peer, this.shell),
    );
  }

  /** Serves a connection that another port has accepted, by pages of its own. */
  adopt(socket: Socket, peer: Endpoint, serve: HttpConnectionDeps['serve']): void {
    if (this.isFull(socket)) return;
    socket.allowHalfOpen = true;
    this.begin(socket.setNoDelay(true), peer, { ...this.shell, serve });
  }

  private isFull(socket: Socket): boolean {
    if (this.connections.size < this.options.maxConnections) return false;
    this.options.refused(socket.remoteAddress ?? '');
    socket.destroy();
    return true;
  }

  private begin(socket: Socket, peer: Endpoint, shell: HttpConnectionDeps): void {
    const connection = new HttpConnection(socket, peer, shell);
    socket.resume();
    this.connections.add(connection);
    this.speaking.add(connection);
  }

  private tick(): void {
    const now = this.options.now();
    for (const connection of this.connections) connection.tick(now);
    for (const other of this.ticking) other.tick(now);
  }

  private finished(connection: HttpConnection): void {
    this.speaking.delete(connection);
    if (this.speaking.size === 0) this.silent();
  }

  /** Accepts no more, gives what is under way `graceMs` to be answered, and ends the rest. */
  async close(graceMs: number): Promise<void> {
    // Who waits to be accepted would be reset with the port, and a turn takes one of them.
    for (let turn = 0; turn < LAST_TURNS; turn++) await new Promise(setImmediate);
    this.server.close();
    await this.allFinished(ON_ITS_WAY_MS);
    process.off('message', this.onHandedOver);
    for (const connection of this.connections) connection.closeIfIdle();
    await this.allFinished(graceMs);
    for (const connection of this.connections) connection.abort();
    this.rest();
  }

  private async allFinished(patienceMs: number): Promise<void> {
    if (this.speaking.size === 0) return;
    await withTimeout(patienceMs, (done) => {
      this.silent = done;
    });
  }
}
