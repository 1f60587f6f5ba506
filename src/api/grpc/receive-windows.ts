/**
 * Sizes the HTTP/2 receive windows of the gRPC port. A client can send one window per round trip, so the default of 64 KiB
 * is too small for a distant backend. A connection gets larger windows when one of its calls has authenticated.
 *
 * The node buffers up to one window for each request that it is not reading, so large windows have a node-wide budget.
 * A connection that would exceed the budget returns to the default window, which slows its calls but fails none.
 */
import type { Http2Session, ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import type { Cancel } from '../../core/ports.js';

export const DEFAULT_WINDOW_BYTES = 65_535;
export const STREAM_WINDOW_BYTES = 1_048_576;
export const CONNECTION_WINDOW_BYTES = 4_194_304;

export type Remote = Partial<Pick<Socket, 'remoteAddress' | 'remotePort'>>;

interface Connection {
  readonly session: Http2Session;
  /** The streams whose request has not been read to its end. */
  readonly requests: Set<ServerHttp2Stream>;
  /** The size of the stream windows. It is `shrinking` until the client has acknowledged the default size. */
  windows: 'default' | 'large' | 'shrinking';
}

export interface WindowLimits {
  readonly budgetBytes: number;
  /** Starts the timeout within which the client must acknowledge a smaller window. */
  expectResponse(session: Http2Session): Cancel;
}

const keyOf = ({ remoteAddress, remotePort }: Remote): string => `${remoteAddress} ${remotePort}`;

export class ReceiveWindows {
  /** The connections by remote address and port, because grpc-js identifies the connection of a call in no other way. */
  private readonly byRemote = new Map<string, Connection>();
  private readonly bySession = new WeakMap<Http2Session, Connection>();
  /** The requests that have had a large window. They count until they end, because they may already have filled it. */
  private readonly charged = new Set<ServerHttp2Stream>();
  private readonly maxCharged: number;

  constructor(private readonly limits: WindowLimits) {
    this.maxCharged = limits.budgetBytes / STREAM_WINDOW_BYTES;
  }

  addConnection(session: Http2Session): void {
    const key = keyOf(session.socket);
    const connection: Connection = { session, requests: new Set(), windows: 'default' };
    this.byRemote.set(key, connection);
    this.bySession.set(session, connection);
    session.once('close', () => {
      if (this.byRemote.get(key) === connection) this.byRemote.delete(key);
    });
  }

  addRequest(session: Http2Session, stream: ServerHttp2Stream): void {
    const connection = this.bySession.get(session)!;
    const remove = (): void => {
      connection.requests.delete(stream);
      this.charged.delete(stream);
    };
    stream.on('end', remove).on('close', remove);
    connection.requests.add(stream);
    if (connection.windows === 'default') return;
    this.charged.add(stream);
    if (connection.windows === 'large' && this.charged.size >= this.maxCharged) this.shrink(connection);
  }

  /** Enlarges the windows of an authenticated connection. Half of the budget must stay free, so that they do not oscillate. */
  enlarge(remote: Remote): void {
    const connection = this.byRemote.get(keyOf(remote));
    if (connection?.windows !== 'default') return;
    const { session, requests } = connection;
    if (session.destroyed || this.charged.size + requests.size > this.maxCharged / 2) return;
    connection.windows = 'large';
    for (const stream of requests) this.charged.add(stream);
    session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
    session.settings({ initialWindowSize: STREAM_WINDOW_BYTES });
  }

  private shrink(connection: Connection): void {
    const { session } = connection;
    connection.windows = 'shrinking';
    const cancel = this.limits.expectResponse(session);
    session.once('close', cancel);
    session.settings({ initialWindowSize: DEFAULT_WINDOW_BYTES }, () => {
      connection.windows = 'default';
      session.off('close', cancel);
      cancel();
    });
  }
}
