/**
 * The port of the gRPC API. It is gRPC's, but for clients that speak HTTP/1.1 to it, as those of CONNMIX do: without TLS the first
 * bytes of a connection tell the two apart (HTTP/2 with prior knowledge begins with a preface of its own, RFC 9113 section 3.4), with TLS
 * the protocol that client and server agreed on (ALPN), if they did.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Endpoint } from '../../net/address.js';
import { openServer } from '../../net/listen.js';
import type { ClientAddressResolver } from '../auth/client-address.js';
import type { TlsContext } from '../tls-context.js';

/** Takes a connection; the socket may be paused, with bytes that were read already. */
export type TakeConnection = (socket: Socket, client: Endpoint) => void;

export interface GrpcPortOptions {
  readonly bind: string;
  readonly port: number;
  readonly certificate: TlsContext;
  readonly clients: ClientAddressResolver;
  /** At the same time; one more is closed, and `refused` tells of it. */
  readonly maxConnections: number;
  refused(address: string): void;
  readonly http2: TakeConnection;
  readonly http1: TakeConnection;
}

/** No method of HTTP/1.1 begins like the preface of HTTP/2, and these bytes are enough to know. */
const PREFACE = Buffer.from('PRI');
/** A connection that has not said anything for so long is closed. */
const SILENCE_MS = 10_000;
const HTTP2 = 'h2';

export class GrpcPort {
  port = 0;
  private readonly server: Server;
  /** Connections of which it is not known yet whether they speak HTTP/2 or HTTP/1.1. */
  private readonly sockets = new Set<Socket>();

  constructor(private readonly options: GrpcPortOptions) {
    this.server = createServer((raw) =>
      options.clients.accept(raw, (client) => {
        const socket = options.certificate.secured(raw, [HTTP2, 'http/1.1']);
        this.keep(socket);
        if (!(socket instanceof TLSSocket)) return this.look(socket, client);
        socket.once('secure', () => {
          // Null or false where the client named no protocol, as some proxies do.
          if (socket.alpnProtocol) this.handOver(socket, client, socket.alpnProtocol === HTTP2);
          else this.look(socket, client);
        });
      }),
    );
    this.server.maxConnections = options.maxConnections;
    this.server.on('drop', (dropped) => options.refused(dropped?.remoteAddress ?? ''));
  }

  /** Opens the port; a MeshError says why it could not. */
  async listen(): Promise<void> {
    this.port = await openServer(this.server, this.options.bind, this.options.port);
  }

  close(): void {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  /** Waits for as many bytes as it takes to know what a client speaks, and puts them back. */
  private look(socket: Socket, client: Endpoint): void {
    let seen = Buffer.alloc(0);
    const read = (part: Buffer): void => {
      seen = Buffer.concat([seen, part]);
      const isPreface = PREFACE.subarray(0, seen.length).equals(seen.subarray(0, PREFACE.length));
      if (isPreface && seen.length < PREFACE.length) return;
      socket.pause().off('data', read).off('timeout', silent).setTimeout(0);
      // Once only: while 'readable' is listened to, what is put back is offered again at once, for ever if no more comes.
      socket.unshift(seen);
      this.handOver(socket, client, isPreface);
    };
    const silent = (): void => void socket.destroy();
    socket.on('data', read).on('timeout', silent).setTimeout(SILENCE_MS).resume();
  }

  private handOver(socket: Socket, client: Endpoint, isHttp2: boolean): void {
    this.sockets.delete(socket);
    // Node.js refuses HTTP/2 over TLS to who did not name it.
    if (isHttp2 && socket instanceof TLSSocket) socket.alpnProtocol = HTTP2;
    if (isHttp2) this.options.http2(socket, client);
    else this.options.http1(socket, client);
  }

  private keep(socket: Socket): void {
    this.sockets.add(socket);
    socket.on('error', () => undefined);
    socket.once('close', () => this.sockets.delete(socket));
  }
}
