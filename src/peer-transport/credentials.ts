/**
 * Channel credentials for plain TCP or mutual TLS that expose the underlying sockets. The dialer needs the sockets to
 * abort a stalled connection, and the TLS error to distinguish a bad certificate from a network failure.
 *
 * This class implements grpc-js's internal credentials interface, because the public credentials offer no access to the
 * socket. The grpc-js version is pinned, and test/peer-transport/grpc-internals.test.ts checks the interface.
 */
import type { Socket } from 'node:net';
import { connect, type SecureContext } from 'node:tls';
import { CallCredentials, ChannelCredentials, type ChannelOptions, type experimental } from '@grpc/grpc-js';
import { messageOf } from '../errors.js';
import { FullDuplex } from './full-duplex.js';

/** Network error codes, which do not indicate a certificate problem. */
const NETWORK = /^(E(CONN|PIPE|TIMEDOUT|HOST|NET|ADDR|AI_)|ENOTFOUND)/;

export class DialCredentials extends ChannelCredentials {
  readonly sockets: Socket[] = [];
  /** The streams given to HTTP/2, in the order in which the connections were opened. */
  private readonly duplexes: FullDuplex[] = [];
  /** The reason that TLS failed, or null if it has not failed. */
  tlsProblem: string | null = null;

  private destroyed = false;

  constructor(private readonly context: SecureContext | null) {
    super();
  }

  /** Destroys all connections, and refuses new ones. */
  destroySockets(): void {
    this.destroyed = true;
    for (const socket of this.sockets) socket.destroy();
  }

  /**
   * Calls `sent` when the kernel has accepted the data written to a connection. Before the connection exists, grpc-js
   * buffers the data and `sent` is called immediately.
   */
  whenSent(connection: number, sent: () => void): void {
    const duplex = this.duplexes[connection];
    if (duplex === undefined) sent();
    else duplex.whenSent(sent);
  }

  override _isSecure(): boolean {
    return this.context !== null;
  }

  override _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  override _createSecureConnector(
    _target: experimental.GrpcUri,
    _options: ChannelOptions,
    credentials = CallCredentials.createEmpty(),
  ): experimental.SecureConnector {
    return {
      connect: (socket) => {
        this.sockets.push(socket);
        if (this.destroyed) {
          socket.destroy();
          return Promise.reject(new Error('the dial was canceled'));
        }
        socket.setKeepAlive(true, 10_000);
        return this.context === null ? Promise.resolve(this.opened(socket, false)) : this.secure(socket, this.context);
      },
      waitForReady: () => (this.destroyed ? Promise.reject(new Error('the dial was canceled')) : Promise.resolve()),
      getCallCredentials: () => credentials,
      destroy: () => {},
    };
  }

  private opened(socket: Socket, secure: boolean): experimental.SecureConnectResult {
    const duplex = new FullDuplex(socket);
    this.duplexes.push(duplex);
    // grpc-js uses only the stream methods of the socket.
    return { socket: duplex as unknown as Socket, secure };
  }

  private secure(socket: Socket, secureContext: SecureContext): Promise<experimental.SecureConnectResult> {
    return new Promise((resolve, reject) => {
      const secured = connect({
        socket,
        secureContext,
        ALPNProtocols: ['h2'],
        rejectUnauthorized: true,
        // Host names are not verified; see certificates.ts.
        checkServerIdentity: () => undefined,
      });
      secured.once('secureConnect', () => resolve(this.opened(secured, true)));
      // This listener stays attached, because with TLS 1.3 the server can reject the client certificate after the
      // handshake.
      secured.on('error', (error: NodeJS.ErrnoException) => {
        if (!NETWORK.test(error.code ?? '')) this.tlsProblem = messageOf(error);
        reject(error);
      });
    });
  }
}
