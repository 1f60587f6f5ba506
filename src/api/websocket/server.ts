/**
 * The WebSocket API (`/ws/v2` and `/ws/v1`), which offers the HTTP methods plus queue consumption and subscriptions. This file
 * handles the handshake and tracks connections; connection.ts handles requests, and socket.ts handles frames. The
 * console's subscriptions are connections too, but their output goes to event-stream.ts.
 */

import type { Socket } from 'node:net';
import type { WebSocketServer } from 'ws';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import { MeshError } from '../../errors.js';
import { BURST_BYTES } from '../../flow-control/burst-allowance.js';
import { withTimeout } from '../../runtime/with-timeout.js';
import type { Principal } from '../auth/authenticator.js';
import type { Exchange } from '../http/exchange.js';
import type { Routes } from '../http/routes.js';
import { objectProblem, parseObject } from '../json.js';
import { VERSION_1 } from '../v1/websocket.js';
import { JSON_RPC } from '../v2/json-rpc.js';
import { type CallMode, parseCallMode } from './call-mode.js';
import { ApiConnection, type ApiSocket, type WebSocketDeps } from './connection.js';
import { EventStream } from './event-stream.js';
import type { Protocol } from './protocol.js';
import { createWebSocketServer, ServerWebSocket, type WebSocketEvents, type WebSocketLimits } from './socket.js';

const UPGRADE_REQUIRED = 426;
/** A valid key is 16 bytes in base64 (RFC 6455, 4.1). */
const KEY = /^[+/0-9A-Za-z]{22}==$/;
/** lumesh-client sends no longer message, so one that exceeds `api.maxBodyBytes` cannot make its other calls fail. */
const MIN_INDEPENDENT_PAYLOAD = 64 * 1024;

export class WebSocketApi {
  private readonly open = new Map<ApiConnection, ApiSocket>();
  /** Connections with deferred output, which is flushed at the end of the event-loop iteration. */
  private waiting: ApiConnection[] = [];

  /** Called when the last connection closes. */
  private onEmpty = (): void => {};

  private readonly socketLimits: WebSocketLimits;
  private readonly servers: Readonly<Record<CallMode, WebSocketServer>>;

  constructor(private readonly deps: WebSocketDeps) {
    const { limits } = deps;
    // A message of up to twice the limit gets an error response. A larger one closes the connection.
    this.servers = {
      ordered: createWebSocketServer(limits.maxBodyBytes * 2),
      independent: createWebSocketServer(Math.max(limits.maxBodyBytes * 2, MIN_INDEPENDENT_PAYLOAD)),
    };
    this.socketLimits = {
      // A slow subscriber gets a close frame (see connection.ts) before it reaches this size, at which it is aborted.
      maxBackpressureBytes: limits.maxBackpressureBytes * 2 + BURST_BYTES,
      idleMs: limits.idleTimeoutSeconds * 1000,
    };
    deps.outbound.track(() => this.open.keys());
  }

  get connections(): number {
    return this.open.size;
  }

  route(routes: Routes): void {
    for (const protocol of [JSON_RPC, VERSION_1])
      for (const method of ['GET', 'POST'])
        routes.add(protocol.path, method, (exchange) => this.handshake(exchange, protocol));
    for (const method of ['subscribe', 'subscribePatterns'])
      routes.add(`/console/${method}`, 'POST', (exchange) => this.streamToConsole(exchange, method));
  }

  /** Checks the timeouts of all connections. */
  tick(now: number): void {
    for (const webSocket of this.open.values()) webSocket.tick(now);
  }

  /** Reauthorizes all connections after the users have changed. */
  recheck(): void {
    for (const connection of [...this.open.keys()]) connection.recheck();
  }

  /**
   * Closes each connection once its in-flight calls finish. Queue consumers stay connected until `clientsGone` is true.
   */
  drain(clientsGone: boolean): void {
    for (const connection of [...this.open.keys()]) connection.drain(clientsGone);
  }

  /** Closes all connections, waiting up to `graceMs` for in-flight calls. */
  async close(graceMs: number): Promise<void> {
    this.drain(true);
    if (this.open.size > 0) {
      await withTimeout(graceMs, (done) => {
        this.onEmpty = done;
      });
    }
    for (const webSocket of this.open.values()) webSocket.abort();
  }

  private handshake(exchange: Exchange, protocol: Protocol): void {
    const { request } = exchange;
    if (!request.wantsWebSocket || request.method !== 'GET' || request.isHttp10) {
      const text = `${protocol.path} requires a WebSocket upgrade; connect with ws:// or wss://`;
      const headers = { upgrade: 'websocket', connection: 'upgrade' };
      return exchange.refuse(new MeshError('no_such_method', text), UPGRADE_REQUIRED, headers);
    }
    if (request.header('sec-websocket-version') !== '13') {
      const headers = { 'sec-websocket-version': '13' };
      return exchange.refuse(
        new MeshError('invalid_argument', 'only WebSocket version 13 is supported (RFC 6455)'),
        UPGRADE_REQUIRED,
        headers,
      );
    }
    if (!KEY.test(request.header('sec-websocket-key'))) {
      return exchange.refuse(
        new MeshError('invalid_argument', 'sec-websocket-key must be 16 bytes in base64 (RFC 6455, 4.1)'),
      );
    }
    const mode = protocol === JSON_RPC ? parseCallMode(request.query) : 'ordered';
    if (mode instanceof MeshError) return exchange.refuse(mode);
    const upgrade = (caller: Principal): void => {
      const accepted = this.accept(
        exchange,
        caller,
        protocol,
        mode,
        (socket, events) =>
          new ServerWebSocket(socket, this.socketLimits, this.deps.scheduler, this.deps.now, events, mode),
      );
      accepted?.socket.start(this.servers[mode], request.message, accepted.unread);
    };
    exchange.login((caller) => request.afterEarlierResponses(() => upgrade(caller)));
  }

  /** Calls `method` with the parameters in the request's body, and streams the result and the events that follow. */
  private streamToConsole(exchange: Exchange, method: string): void {
    const start = (caller: Principal, params: string): void => {
      if (parseObject(params) === null)
        return exchange.refuse(
          new MeshError('invalid_argument', objectProblem(params, 'the body must be a JSON object')),
        );
      const accepted = this.accept(
        exchange,
        caller,
        JSON_RPC,
        'ordered',
        (socket, events) => new EventStream(socket, this.socketLimits, this.deps.now, events),
      );
      accepted?.socket.start(`{"jsonrpc":"2.0","method":"${method}","params":${params},"id":1}`);
    };
    exchange.receive(
      this.deps.limits.maxBodyBytes,
      (admitted) => exchange.admit('read', admitted),
      (caller, body) => exchange.request.afterEarlierResponses(() => start(caller, body)),
    );
  }

  /** Takes over the request's socket. Returns undefined if the request was refused or the client has disconnected. */
  private accept<T extends ApiSocket>(
    exchange: Exchange,
    caller: Principal,
    protocol: Protocol,
    mode: CallMode,
    wrap: (socket: Socket, events: WebSocketEvents) => T,
  ): { socket: T; unread: Buffer } | undefined {
    const { guard, limits, backplane } = this.deps;
    if (guard.refusesConnections) return void exchange.refuse(guard.connectionError());
    if (this.open.size >= limits.maxConnections) {
      recordDrop(backplane, 'connection_limit', { address: exchange.address, limit: 'api.maxConnections' });
      const text = `this node has reached its limit of ${limits.maxConnections} connections (api.maxConnections)`;
      return void exchange.refuse(new MeshError('overloaded', text, 1));
    }
    const taken = exchange.request.detachSocket();
    if (taken === null) return undefined;
    const connection = new ApiConnection(this.deps, protocol, mode, caller, exchange.address, (pending) =>
      this.flushLater(pending),
    );
    const socket = wrap(taken.socket, {
      message: (bytes, isBinary) => connection.received(bytes, isBinary),
      drained: () => connection.drained(),
      buffered: (bytes) => this.deps.outbound.recordWrite(bytes),
      tooSlow: () => connection.markSlow(),
      timedOut: () => connection.recordDrop('silent_back_end'),
      closing: () => connection.closing(),
      closed: () => {
        this.open.delete(connection);
        connection.closed();
        if (this.open.size === 0) this.onEmpty();
      },
    });
    this.open.set(connection, socket);
    connection.opened(socket);
    return { socket, unread: taken.unread };
  }

  private flushLater(connection: ApiConnection): void {
    if (this.waiting.push(connection) > 1) return;
    setImmediate(() => {
      const due = this.waiting;
      this.waiting = [];
      for (const pending of due) pending.flush();
    });
  }
}
