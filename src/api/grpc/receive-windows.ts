/**
 * Sizes the HTTP/2 receive windows of the gRPC port. A client can send one window per round trip, so the default of 64 KiB
 * is too small for a distant backend. A connection gets larger windows when one of its calls has authenticated.
 *
 * The node buffers up to one window for each request that it is not reading, so large windows have a node-wide budget.
 * A connection that would exceed the budget returns to the default window, which slows its calls but fails none.
 */
import type { Http2Session, ServerHttp2Stream } from 'node:http2';
import type { Cancel } from '../../core/ports.js';
import { type Endpoint, endpointText, remoteEndpoint } from '../../net/address.js';

export const DEFAULT_WINDOW_BYTES = 65_535;
export const STREAM_WINDOW_BYTES = 1_048_576;
export const CONNECTION_WINDOW_BYTES = 4_194_304;

export interface WindowState {
  readonly session: Http2Session;
  /** Starts the timeout within which the client must acknowledge a smaller window. */
  readonly expectResponse: () => Cancel;
  /** The streams whose request has not been read to its end. */
  readonly requests: Set<ServerHttp2Stream>;
  /** The size of the stream windows. It is `shrinking` until the client has acknowledged the default size. */
  windows: 'default' | 'large' | 'shrinking';
}

export class ReceiveWindows {
  /** The connections by remote address and port, because grpc-js identifies the connection of a call in no other way. */
  private readonly byRemote = new Map<string, WindowState>();
  /** The requests that have had a large window. They count until they end, because they may already have filled it. */
  private readonly charged = new Set<ServerHttp2Stream>();
  private readonly maxCharged: number;

  constructor(budgetBytes: number) {
    this.maxCharged = budgetBytes / STREAM_WINDOW_BYTES;
  }

  addConnection(session: Http2Session, expectResponse: () => Cancel): WindowState {
    const key = endpointText(remoteEndpoint(session.socket));
    const connection: WindowState = { session, expectResponse, requests: new Set(), windows: 'default' };
    this.byRemote.set(key, connection);
    session.once('close', () => {
      if (this.byRemote.get(key) === connection) this.byRemote.delete(key);
    });
    return connection;
  }

  addRequest(connection: WindowState, stream: ServerHttp2Stream): void {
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
  enlarge(remote: Endpoint): void {
    const connection = this.byRemote.get(endpointText(remote));
    if (connection?.windows !== 'default') return;
    const { session, requests } = connection;
    if (session.destroyed || this.charged.size + requests.size > this.maxCharged / 2) return;
    connection.windows = 'large';
    for (const stream of requests) this.charged.add(stream);
    session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
    session.settings({ initialWindowSize: STREAM_WINDOW_BYTES });
  }

  private shrink(connection: WindowState): void {
    const { session } = connection;
    connection.windows = 'shrinking';
    const cancel = connection.expectResponse();
    session.once('close', cancel);
    session.settings({ initialWindowSize: DEFAULT_WINDOW_BYTES }, () => {
      connection.windows = 'default';
      session.off('close', cancel);
      cancel();
    });
  }
}
