/**
 * Listens on the gRPC port, which also accepts HTTP/1.1 for CONNMIX clients. The protocol is chosen by ALPN if the
 * client uses it, and otherwise by whether the connection starts with the HTTP/2 preface (RFC 9113, 3.4).
 */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Endpoint } from '../../net/address.js';
import { BackendPort } from '../../net/backend-port.js';
import { KEEP_ALIVE_MS } from '../../net/listen.js';
import type { ClientAddressResolver } from '../auth/client-address.js';
import type { TlsContext } from '../tls-context.js';

/** Takes over a connection. The socket may be paused with buffered bytes. */
export type ConnectionHandler = (socket: Socket, client: Endpoint) => void;

export interface GrpcPortOptions {
  readonly bind: string;
  readonly port: number;
  readonly certificate: TlsContext;
  readonly clients: ClientAddressResolver;
  /** Connections beyond this limit are closed and reported to `refused`. */
  readonly maxConnections: number;
  refused(address: string): void;
  /** Reports a connection that was closed because it sent no request. */
  timedOut(address: string): void;
  /** Called repeatedly while the port turns connections away because of an overload. */
  overloaded(): void;
  readonly http2: ConnectionHandler;
  readonly http1: ConnectionHandler;
}

/** The start of the HTTP/2 preface. No HTTP/1.1 method begins with these bytes. */
const PREFACE = Buffer.from('PRI');
/** Time allowed for a client to send its first bytes. */
const DETECT_TIMEOUT_MS = 10_000;
const HTTP2 = 'h2';

export class GrpcPort {
  port = 0;
  private readonly server: BackendPort;
  private connectionCount = 0;
  /** Connections whose protocol is not known yet. */
  private readonly sockets = new Set<Socket>();

  constructor(private readonly options: GrpcPortOptions) {
    this.server = new BackendPort({
      socketOptions: { keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
      accept: (socket) => this.accept(socket),
      room: () => options.maxConnections - this.connectionCount,
      overloaded: options.overloaded,
    });
  }

  /** Opens the port, or throws a MeshError. */
  async listen(): Promise<void> {
    this.port = await this.server.open(this.options.bind, this.options.port);
  }

  /** Starts the connections that the port has held since an overload. */
  flush(timeoutMs: number): Promise<void> {
    return this.server.flush(timeoutMs);
  }

  close(): void {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private accept(raw: Socket): void {
    const { options } = this;
    if (this.connectionCount >= options.maxConnections) {
      options.refused(raw.remoteAddress ?? '');
      return void raw.destroy();
    }
    this.connectionCount++;
    raw.once('close', () => this.connectionCount--);
    options.clients.accept(raw, (client) => {
      const socket = options.certificate.secured(raw, [HTTP2, 'http/1.1']);
      this.track(socket);
      if (!(socket instanceof TLSSocket)) return this.detectProtocol(socket, client);
      socket.once('secure', () => {
        // The value is null or false if the client did not use ALPN, as with some proxies.
        if (socket.alpnProtocol) this.handOver(socket, client, socket.alpnProtocol === HTTP2);
        else this.detectProtocol(socket, client);
      });
    });
  }

  /** Reads enough bytes to identify the protocol, and then puts them back. */
  private detectProtocol(socket: Socket, client: Endpoint): void {
    let seen = Buffer.alloc(0);
    const read = (part: Buffer): void => {
      seen = Buffer.concat([seen, part]);
      const isPreface = PREFACE.subarray(0, seen.length).equals(seen.subarray(0, PREFACE.length));
      if (isPreface && seen.length < PREFACE.length) return;
      socket.pause().off('data', read).off('timeout', onTimeout).setTimeout(0);
      // Unshift only once. With a 'readable' listener, each unshift fires the event again and would loop forever.
      socket.unshift(seen);
      this.handOver(socket, client, isPreface);
    };
    const onTimeout = (): void => {
      this.options.timedOut(socket.remoteAddress ?? '');
      socket.destroy();
    };
    socket.on('data', read).on('timeout', onTimeout).setTimeout(DETECT_TIMEOUT_MS).resume();
  }

  private handOver(socket: Socket, client: Endpoint, isHttp2: boolean): void {
    this.sockets.delete(socket);
    // Node.js rejects HTTP/2 over TLS unless it was negotiated by ALPN.
    if (isHttp2 && socket instanceof TLSSocket) socket.alpnProtocol = HTTP2;
    if (isHttp2) this.options.http2(socket, client);
    else this.options.http1(socket, client);
  }

  private track(socket: Socket): void {
    this.sockets.add(socket);
    socket.on('error', () => undefined);
    socket.once('close', () => this.sockets.delete(socket));
  }
}
