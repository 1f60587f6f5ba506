/**
 * A WebSocket listener on uWebSockets.js. On an oversized message the library closes the connection without a close
 * frame, so it is given a higher limit and the listener sends code 1009 itself. A message above the higher limit ends
 * the connection with code 1006. Both limits also apply to the inflated size of a compressed message.
 */
import type {
  HttpRequest,
  HttpResponse,
  TemplatedApp,
  us_listen_socket,
  us_socket_context_t,
  WebSocket,
  WebSocketBehavior,
} from 'uWebSockets.js';
import type { ServerConfig } from '../../config/schema.js';
import type { Cancel } from '../../core/ports.js';
import { endpointText } from '../../net/address.js';
import { listenOn, openPort } from '../../net/listen.js';
import { readCertificate } from '../../net/tls.js';
import type { HandshakeOutcome, WebSocketHandler } from '../handlers.js';
import { HttpStreamHandler, type Serve } from '../http/adapter-handler.js';
import { readBody } from '../http/body.js';
import { healthResponse } from '../http/health.js';
import type { HeaderList } from '../http/response-headers.js';
import type { StreamConnection } from '../http/stream-connection.js';
import { maxIdleSeconds, SWEEPS, sweepIdle } from '../idle-timeout.js';
import { ListenerContext, type ServerOptions } from '../listener-context.js';
import { SocketPauser } from '../read-throttle.js';
import { SseHandler } from '../sse/handler.js';
import { EVENTS_PATH } from '../sse/request.js';
import { uws } from '../uws.js';
import { type SocketData, WebSocketConnection } from './connection.js';
import { Handshake, type HttpRejection, hasUnclearLength, refusalOf, remoteOf, requestOf } from './handshake.js';
import { SocketGate } from './socket-gate.js';

/**
 * The number of bytes by which a message may exceed maxPayloadBytes and still be rejected with code 1009.
 * uWebSockets.js buffers partial messages without reporting them, so this slack is reduced if 1,024 clients with such
 * messages would exceed the node-wide buffer limit.
 */
const PAYLOAD_SLACK = 4 * 1024 * 1024;
const ASSUMED_PARTIAL_CLIENTS = 1024;
/**
 * The maximum uWebSockets.js idle timeout, a last resort for closed clients that never read. The library cannot see
 * kernel buffers, so a shorter value could disconnect slow readers.
 */
const NATIVE_IDLE = 960;
const LEAVING = {
  accept: false,
  status: 503,
  body: 'This node is leaving the cluster; connect to another node.\n',
} as const;

/** A listening socket and the app that opened it. */
interface Listening {
  readonly app: TemplatedApp;
  readonly socket: us_listen_socket;
}

export class WebSocketListener {
  readonly protocol = 'websocket';
  readonly connections = new Map<string, WebSocketConnection>();
  /** Handlers of plain HTTP connections. */
  readonly others: readonly (SseHandler | HttpStreamHandler)[];
  private readonly streams: SseHandler;
  private readonly adapterHttp: HttpStreamHandler | null;
  private readonly config: ServerConfig;
  /** The bound port, after `open`. */
  port: number;
  private readonly shared: ListenerContext<WebSocketHandler>;
  private readonly paths: readonly string[];
  private readonly handshakes = new Set<Handshake>();
  /** The socket that is currently being upgraded. */
  private readonly upgrading: WebSocket<SocketData>[] = [];
  private readonly gate: SocketGate;
  private readonly stopSweep: Cancel;
  private app: TemplatedApp;
  /** The current app's certificate, used to detect changes. */
  private certificate: string | undefined;
  private listening: Listening | null = null;
  /** Apps with older certificates, which keep serving their existing clients. */
  private readonly replaced: TemplatedApp[] = [];
  /** References to the handlers given to uWebSockets.js, cleared on close. */
  private readonly handlerRefs: { handle: unknown }[] = [];
  private draining = false;
  private pauser: SocketPauser | null = null;

  constructor(private readonly options: ServerOptions<WebSocketHandler>) {
    const { config } = options;
    this.config = config;
    this.port = config.port;
    const path = String(config.options.find(({ name }) => name === 'path')?.value ?? '/');
    this.paths = options.script.paths?.(path) ?? [path];
    this.shared = new ListenerContext(options, 'websocket');
    this.shared.pendingHandshakes = this.handshakes;
    const isUnavailable = (address: string): boolean => this.draining || this.isFull(address);
    this.streams = new SseHandler(options, this.shared, isUnavailable);
    const http = options.script.http?.(path);
    this.adapterHttp = http
      ? new HttpStreamHandler(http, options, this.shared, isUnavailable, () => this.draining)
      : null;
    this.others = this.adapterHttp === null ? [this.streams] : [this.streams, this.adapterHttp];
    this.gate = new SocketGate(config.maxConnections, () => this.port, options);
    this.app = this.createApp();
    this.stopSweep = sweepIdle(
      options.clock,
      config,
      config.maxPayloadBytes,
      () => this.clients(),
      (tick) => this.beginSweep(tick),
    );
  }

  /** Opens the port. Rejects with a MeshError on failure. */
  async open(): Promise<void> {
    this.port = await openPort(this.config.bind, this.config.port, (port) => this.listen(port));
  }

  private listen(port: number): boolean {
    const { app } = this;
    const socket = listenOn(app, this.config.bind, port, this.options.share);
    this.listening = socket && { app, socket };
    return socket !== null;
  }

  private createApp(): TemplatedApp {
    const { tls } = this.config;
    // uWebSockets.js exits the process on an invalid certificate, so validate the files first.
    this.certificate = readCertificate(tls)?.text;
    const app = tls.cert
      ? uws().SSLApp({ cert_file_name: tls.cert, key_file_name: tls.key, ssl_prefer_low_memory_usage: true })
      : uws().App();
    app.filter(this.clearable((res, change) => this.gate.filter(res, Number(change))));
    app.ws('/*', this.behavior(app));
    const on = (method: 'get' | 'options' | 'any', path: string, serve: Serve): void => {
      const handle = this.clearable((res: HttpResponse, req: HttpRequest) => {
        // Close without a response, or the library would parse the remaining bytes as another request.
        if (hasUnclearLength(req)) res.close();
        else serve(app, res, req);
      });
      app[method](path, handle);
    };
    const serveEvents: Serve = (...args) => this.streams.serve(...args);
    if (this.options.script.events) {
      on('get', EVENTS_PATH, serveEvents);
      on('options', EVENTS_PATH, serveEvents);
    }
    for (const [path, serve] of this.adapterHttp?.routes ?? []) on('any', path, serve);
    on('any', '/*', (_app, res, req) => this.servePlain(res, req));
    return app;
  }

  /**
   * Wraps a handler in a clearable reference. uWebSockets.js never releases handlers, which would otherwise leak the
   * entire node.
   */
  private clearable<Event extends unknown[]>(handle: (...event: Event) => void): (...event: Event) => void {
    const ref: { handle: typeof handle | null } = { handle };
    this.handlerRefs.push(ref);
    return (...event) => ref.handle?.(...event);
  }

  private behavior(app: TemplatedApp): WebSocketBehavior<SocketData> {
    const { config } = this;
    return {
      maxPayloadLength:
        config.maxPayloadBytes +
        Math.min(PAYLOAD_SLACK, Math.floor(this.options.waitingBytes / ASSUMED_PARTIAL_CLIENTS)),
      compression: config.compression ? uws().SHARED_COMPRESSOR | uws().SHARED_DECOMPRESSOR : uws().DISABLED,
      idleTimeout: nativeIdle(config),
      // Needed only for resumed sockets (read-throttle.ts). Otherwise the idle sweep pings much earlier.
      sendPingsAutomatically: nativeIdle(config) > 0,
      // WebSocketConnection and NativeTopic enforce the limit, because they can count drops and send a close reason.
      maxBackpressure: 0,
      upgrade: this.clearable((res, req, context) => this.upgrade(app, res, req, context)),
      // This must be a built-in function, which allocates no native memory. See Handshake.decide.
      open: this.upgrading.push.bind(this.upgrading) as (ws: WebSocket<SocketData>) => void,
      ...FRAME_HANDLERS,
      close: this.clearable((ws, code, message) => {
        if (this.upgrading[0] === ws) this.opened();
        this.gate.webSocketClosed();
        const connection = connectionOf(ws);
        this.connections.delete(connection.id);
        connection.closed(code, Buffer.from(message).toString());
      }),
    };
  }

  /** Registers the socket that was just upgraded. */
  private opened(): void {
    const ws = this.upgrading.pop();
    if (ws === undefined) return;
    const connection = connectionOf(ws);
    this.connections.set(connection.id, connection);
    connection.opened(ws);
  }

  private upgrade(app: TemplatedApp, res: HttpResponse, req: HttpRequest, context: us_socket_context_t): void {
    const url = req.getUrl();
    const address = endpointText(remoteOf(res, req, this.options.proxies));
    if (!this.servesWebSocket(url))
      return this.reject(res, address, { status: 404, body: this.notFoundMessage(url), drop: null });
    if (this.draining) return this.shared.responder.refuse(res, LEAVING.status, LEAVING.body);
    if (this.isFull(address)) return this.shared.responder.refuse(res, 503, this.full.body);
    const refusal = refusalOf(req, this.config);
    if (refusal !== null) return this.reject(res, address, refusal);
    this.pauser ??= new SocketPauser(res);
    const id = this.options.newClientId();
    const connection = new WebSocketConnection(id, address, app, this.shared, this.pauser);
    const request = requestOf(req, address);
    const handshake = new Handshake(connection, res, req, context, {
      over: (over) => this.handshakes.delete(over),
      opened: () => this.opened(),
    });
    this.handshakes.add(handshake);
    const decide = (decision: HandshakeOutcome): void => handshake.decide(decision);
    const { shared } = this;
    shared.admit(request, {
      isCancelled: () => handshake.isFinished,
      start: () =>
        shared.callHandler(() => handshake.isFinished || shared.script.handshake(connection, request, decide), 1),
      refuse: () => handshake.refuseOverloaded(),
    });
  }

  private servesWebSocket(url: string): boolean {
    return this.paths.some(
      (path) =>
        path === url ||
        (this.options.script.paths !== undefined && path.endsWith('/*') && url.startsWith(path.slice(0, -1))),
    );
  }

  private reject(res: HttpResponse, address: string, refusal: HttpRejection): void {
    this.shared.refused(address, refusal);
    this.shared.responder.refuse(res, refusal.status, refusal.body, refusal.header && [refusal.header]);
  }

  private get full(): HttpRejection {
    const body = `This server is full: the limit is ${this.config.maxConnections} connections (maxConnections).\n`;
    return { status: 503, body, drop: 'connection_limit' };
  }

  /** Returns true, and records the rejection, if the listener has reached maxConnections. */
  private isFull(address: string): boolean {
    const others = this.others.reduce((sum, { connections }) => sum + connections.size, 0);
    const clients = this.connections.size + others + this.handshakes.size;
    if (clients < this.config.maxConnections) return false;
    this.shared.refused(address, this.full);
    return true;
  }

  private *clients(): Iterable<WebSocketConnection | StreamConnection> {
    yield* this.connections.values();
    for (const { connections } of this.others) yield* connections.values();
  }

  /** Responds to an HTTP request that no route of the protocol matches. */
  private servePlain(res: HttpResponse, req: HttpRequest): void {
    const url = req.getUrl();
    const isHead = req.getMethod() === 'head';
    const respond = (status: number, body: string, headers?: HeaderList): void =>
      readBody(res, req, 0, () => this.shared.responder.refuse(res, status, isHead ? null : body, headers));
    const health = this.paths.includes(url) ? null : healthResponse(req.getMethod(), url, this.options.isReady);
    if (health !== null) return respond(...health, [['cache-control', 'no-store']]);
    if (!this.servesWebSocket(url)) return respond(404, this.notFoundMessage(url));
    respond(426, `${url} accepts only WebSocket connections; send an upgrade request.\n`, [['upgrade', 'websocket']]);
  }

  private notFoundMessage(url: string): string {
    const plain = [this.options.script.events ? [EVENTS_PATH] : [], this.adapterHttp?.paths ?? []].flat();
    const at = (kind: string, paths: readonly string[]) =>
      paths.length > 0 ? `${kind} at ${paths.join(' and ')}` : [];
    const served = [at('WebSocket', this.paths), at('HTTP', plain)].flat().join(', ');
    return `No endpoint at ${url.slice(0, 200)}: this listener serves ${served}.\n`;
  }

  private beginSweep(tick: number): void {
    this.shared.tick = tick;
    if (this.config.idleTimeoutSeconds === 0) return;
    for (const handshake of this.handshakes) {
      if (tick - handshake.connection.lastActivityTick <= SWEEPS) continue;
      const body = 'The handshake timed out.\n';
      handshake.decide({ accept: false, status: 503, body, drop: 'handshake_timeout' });
    }
  }

  /**
   * Reloads the certificate for new connections. An app's certificate cannot change, so this creates a new app. The
   * original app keeps the port and forwards new sockets, because reopening the port would drop clients that are
   * connecting.
   */
  reloadTls(): void {
    const { tls } = this.config;
    // Skip unchanged certificates, because each app leaks some memory and reloads can be frequent.
    if (!tls.cert || this.draining || readCertificate(tls)?.text === this.certificate) return;
    const before = this.app;
    this.app = this.createApp();
    this.replaced.push(before);
    if (this.listening === null) return;
    const { app } = this.listening;
    if (app !== before) app.removeChildAppDescriptor(before.getDescriptor());
    app.addChildAppDescriptor(this.app.getDescriptor());
  }

  /** Reports an unrecoverable gap in a channel to SSE clients and the adapter. */
  missed(channel: string): void {
    this.streams.missed(channel);
    this.options.script.missed?.(channel);
  }

  pause(): void {
    if (this.listening !== null) uws().us_listen_socket_close(this.listening.socket);
    this.listening = null;
  }

  resume(): boolean {
    return this.draining || this.listening !== null || this.listen(this.port);
  }

  /** Stops accepting connections. Existing connections stay open. */
  stopListening(): void {
    this.draining = true;
    for (const handshake of this.handshakes) handshake.decide(LEAVING);
    this.pause();
  }

  /** Closes the port and all connections immediately. */
  close(): void {
    this.stopListening();
    this.stopSweep();
    for (const app of [...this.replaced, this.app]) app.close();
    for (const ref of this.handlerRefs) ref.handle = null;
  }
}

function nativeIdle(config: ServerConfig): number {
  const longest = maxIdleSeconds(config, config.maxPayloadBytes);
  return longest > 0 && longest < NATIVE_IDLE / 2 ? NATIVE_IDLE : 0;
}

/** Handlers for client frames. They reference no listener, so they cannot leak one. */
const FRAME_HANDLERS: WebSocketBehavior<SocketData> = {
  message: (ws, message, binary) => connectionOf(ws).received(message, binary),
  ping: (ws) => connectionOf(ws).pinged(),
  pong: (ws, payload) => connectionOf(ws).ponged(payload),
};

/** Reads the user data that uWebSockets.js copies onto the socket object, which avoids a native call. */
function connectionOf(ws: WebSocket<SocketData>): WebSocketConnection {
  return (ws as WebSocket<SocketData> & SocketData).connection;
}
