/** The HTTP/2 connections of the gRPC port: their keepalive pings, their maximum age and their limits. */
import { constants, type Http2Session, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { ApiConfig } from '../../config/schema.js';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import type { Cancel, LogFields } from '../../core/ports.js';
import { TokenBucket } from '../../core/util/token-bucket.js';
import { setIoTimeout, setLongTimeout } from '../../runtime/timers.js';
import type { Backplane } from '../backplane.js';
import { ReceiveWindows, type WindowState } from './receive-windows.js';

export const MAX_CALLS_PER_CONNECTION = 1000;

/**
 * The number of calls that one connection may cancel. nghttp2 has a separate limit, at which it fails all calls of the
 * connection without telling the application, so this limit must be reached first.
 */
export const RESET_LIMIT = { burst: 10_000, perSecond: 1000 };

/** Raises the limits at which Node.js fails a whole connection above `RESET_LIMIT`. */
export const HTTP2_LIMITS = {
  streamResetBurst: 2 * RESET_LIMIT.burst,
  streamResetRate: 2 * RESET_LIMIT.perSecond,
  // Node.js counts a canceled call as open until it has parsed the whole read, and rejects the calls over the limit. After
  // a pause, one read can hold thousands of expired calls.
  maxSessionRejectedStreams: 2 * RESET_LIMIT.burst,
};

/** The methods whose calls can stay open for a long time. */
const LONG_CALL = /\/(Subscribe|FollowPresence|PublishStream|Pull|IsAcknowledged|CallScript|Watch)$/;

/**
 * The user agents of the libraries that keep their calls open after a GOAWAY. grpc-js is not among them: Node.js cancels
 * its next keepalive ping, and it then fails the remaining calls.
 */
const SURVIVES_GOAWAY = /\bgrpc-(go|c|java[\w-]*)\//;

export interface ConnectionDeps {
  readonly backplane: Backplane;
  readonly limits: ApiConfig;
  /** The memory budget for large receive windows. */
  readonly windowBudgetBytes: number;
  now(): number;
}

class Connection {
  private readonly address: string | undefined;
  private readonly resets: TokenBucket;
  private readonly expiresAt: number;
  private readonly windowState: WindowState;
  private isGoClient = false;
  private calls = 0;
  private longCalls = 0;
  /** The last stream that the node serves. It is finite once the node has sent a GOAWAY. */
  private lastStreamId = Infinity;
  private cancelTimer: Cancel = () => {};

  constructor(
    private readonly session: Http2Session,
    private readonly deps: ConnectionDeps,
    private readonly windows: ReceiveWindows,
    /** Returns true if the port can accept a replacement while this connection stays open. */
    private readonly hasRoom: () => boolean,
  ) {
    this.address = session.socket.remoteAddress;
    this.resets = new TokenBucket(RESET_LIMIT.perSecond, RESET_LIMIT.burst, deps.now());
    // The jitter keeps clients that connected together from reconnecting together.
    const ageMs = (deps.limits.grpcMaxConnectionAgeSeconds || Infinity) * 1000 * (1 + Math.random() / 10);
    this.expiresAt = deps.now() + ageMs;
    this.windowState = windows.addConnection(session, () => this.expectResponse());
    session.on('error', ({ code, message }: NodeJS.ErrnoException) => {
      // grpc-go closes every connection with a GOAWAY that names its own last stream, which nghttp2 rejects.
      if (this.isGoClient && message === 'Protocol error') return;
      if (code === 'ERR_HTTP2_ERROR' || code === 'ERR_HTTP2_TOO_MANY_INVALID_FRAMES')
        this.recordDrop('grpc_protocol', { problem: message });
    });
    session.once('close', () => this.cancelTimer());
    this.schedulePing();
  }

  /** Counts a new call. Returns false if the call was refused. */
  admit(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): boolean {
    // The client repeats such a call on another connection, so it must not be executed here.
    if (stream.id! > this.lastStreamId) {
      stream.close(constants.NGHTTP2_REFUSED_STREAM);
      return false;
    }
    const isLong = LONG_CALL.test(headers[':path'] ?? '');
    this.isGoClient ||= headers['user-agent']?.includes('grpc-go/') ?? false;
    this.calls++;
    if (isLong) this.longCalls++;
    if (isLong && this.longCalls === MAX_CALLS_PER_CONNECTION) this.recordDrop('grpc_streams');
    stream.on('close', () => this.ended(stream, isLong));
    if (this.deps.now() >= this.expiresAt && this.isReplaceable(headers)) this.retire();
    this.windows.addRequest(this.windowState, stream);
    return true;
  }

  /** A proxy manages its own list of nodes, and may fail the requests that it sends while a GOAWAY is on its way. */
  private isReplaceable(headers: IncomingHttpHeaders): boolean {
    if (headers['x-forwarded-for'] !== undefined || headers.forwarded !== undefined) return false;
    return this.hasRoom() && (this.longCalls === 0 || SURVIVES_GOAWAY.test(headers['user-agent'] ?? ''));
  }

  private ended({ rstCode }: ServerHttp2Stream, isLong: boolean): void {
    this.calls--;
    if (isLong) this.longCalls--;
    if (this.isRetired) {
      if (this.calls === 0) setImmediate(() => this.session.close());
    } else if (rstCode !== constants.NGHTTP2_NO_ERROR && this.resets.take(this.deps.now()) > 0) {
      this.recordDrop('grpc_resets', RESET_LIMIT);
      this.retire();
    }
  }

  private get isRetired(): boolean {
    return this.lastStreamId !== Infinity || this.session.closed || this.session.destroyed;
  }

  /**
   * Tells the client to start its next calls on a new connection. The open calls continue without a time limit, so the
   * session is not closed before they end: Node.js cannot send pings on a closed session.
   */
  private retire(): void {
    if (this.isRetired) return;
    this.lastStreamId = this.session.state.lastProcStreamID!;
    if (this.calls === 0) this.session.close();
    else this.session.goaway(constants.NGHTTP2_NO_ERROR, this.lastStreamId);
  }

  private schedulePing(): void {
    this.cancelTimer = setLongTimeout(this.deps.limits.grpcKeepAliveSeconds * 1000, () => this.ping());
  }

  /** Replaces the keepalive of grpc-js, which reports nothing, and which aborts the calls of a session that is closing. */
  private ping(): void {
    const { session } = this;
    // A session also closes when the client sends a GOAWAY. TCP keepalive then detects a lost client.
    if (session.closed || session.destroyed) return;
    this.cancelTimer = this.expectResponse();
    session.ping(() => {
      this.cancelTimer();
      if (!session.destroyed) this.schedulePing();
    });
  }

  /** Closes the connection after the keepalive timeout, unless the returned function is called first. */
  private expectResponse(): Cancel {
    return setIoTimeout(this.deps.limits.grpcKeepAliveTimeoutSeconds * 1000, () => {
      this.recordDrop('silent_back_end', { limit: 'api.grpcKeepAliveTimeoutSeconds' });
      this.session.destroy();
    });
  }

  private recordDrop(reason: string, fields: LogFields = {}): void {
    recordDrop(this.deps.backplane, reason, { address: this.address, transport: 'grpc', ...fields });
  }
}

export class GrpcConnections {
  private readonly open = new Map<Http2Session, Connection>();
  readonly windows: ReceiveWindows;

  constructor(private readonly deps: ConnectionDeps) {
    this.windows = new ReceiveWindows(deps.windowBudgetBytes);
  }

  get sessions(): Http2Session[] {
    return [...this.open.keys()];
  }

  add(session: Http2Session): void {
    const hasRoom = (): boolean => this.open.size <= this.deps.limits.maxConnections / 2;
    this.open.set(session, new Connection(session, this.deps, this.windows, hasRoom));
    session.once('close', () => this.open.delete(session));
  }

  /** Counts a new call. Returns false if the call must not start. */
  admit(session: Http2Session, stream: ServerHttp2Stream, headers: IncomingHttpHeaders): boolean {
    return this.open.get(session)?.admit(stream, headers) ?? false;
  }
}
