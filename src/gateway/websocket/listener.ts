/**
 * One `websocket` server of the configuration, on uWebSockets.js: opens the port, lets the script judge each handshake, and
 * passes on what its clients send. Oversize messages are closed with 1009; uWebSockets.js itself would close without a word,
 * so it is told a higher limit (messages beyond that one end with 1006).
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
import type { HandshakeVerdict, WebSocketHandler } from '../handlers.js';
import { HttpStreamHandler, type Serve } from '../http/adapter-handler.js';
import type { StreamConnection } from '../http/stream-connection.js';
import { longestSilence, SWEEPS, sweepIdle } from '../idle-timeout.js';
import { ListenerContext, type ServerOptions } from '../listener-context.js';
import { SocketPauser } from '../read-throttle.js';
import { SseHandler } from '../sse/handler.js';
import { EVENTS_PATH } from '../sse/request.js';
import { uws } from '../uws.js';
import { type Attached, WebSocketConnection } from './connection.js';
import {
  Handshake,
  type HttpRejection,
  hasUnclearLength,
  refusalOf,
  refuse,
  refuseAny,
  remoteOf,
  requestOf,
} from './handshake.js';

/**
 * How far beyond maxPayloadBytes a message may go and still be answered with 1009. uWebSockets.js gathers as much of a message
 * for each client and tells nobody, so it is less where a thousand such clients would take more than there is.
 */
const PAYLOAD_SLACK = 4 * 1024 * 1024;
const GATHERING = 1024;
/**
 * uWebSockets.js' own timer, the last resort for a closed client that never takes its last bytes: its longest setting, because it
 * sees nothing of what the kernel has and must never decide over a client that reads slowly. 0 is none.
 */
const NATIVE_IDLE = 960;
const LEAVING = { accept: false, status: 503, body: 'This node is leaving; connect to another one.\n' } as const;

/** An open port, and the app that opened it. */
interface Listening {
  readonly app: TemplatedApp;
  readonly socket: us_listen_socket;
}

export class WebSocketListener {
  readonly protocol = 'websocket';
  readonly connections = new Map<string, WebSocketConnection>();
  /** Its clients over plain HTTP. */
  readonly others: readonly (SseHandler | HttpStreamHandler)[];
  private readonly streams: SseHandler;
  private readonly adapterHttp: HttpStreamHandler | null;
  private readonly config: ServerConfig;
  /** The real port, once open. */
  port: number;
  private readonly shared: ListenerContext<WebSocketHandler>;
  private readonly paths: readonly string[];
  private readonly handshakes = new Set<Handshake>();
  /** The socket that is being upgraded just now. */
  private readonly fresh: WebSocket<Attached>[] = [];
  private readonly stopSweep: Cancel;
  private app: TemplatedApp;
  /** Text of the certificate that the present app has. */
  private certificate: string | undefined;
  private listening: Listening | null = null;
  /** Apps with an earlier certificate; they keep their clients. */
  private readonly replaced: TemplatedApp[] = [];
  /** Its handlers that the library has. */
  private readonly lent: { handle: unknown }[] = [];
  private draining = false;
  private valve: SocketPauser | null = null;

  constructor(private readonly options: ServerOptions<WebSocketHandler>) {
    const { config } = options;
    this.config = config;
    this.port = config.port;
    const path = String(config.options.find(({ name }) => name === 'path')?.value ?? '/');
    this.paths = options.script.paths?.(path) ?? [path];
    this.shared = new ListenerContext(options, 'websocket');
    this.shared.undecided = this.handshakes;
    const isClosed = (address: string): boolean => this.draining || this.isFull(address);
    this.streams = new SseHandler(options, this.shared, isClosed);
    const http = options.script.http?.(path);
    this.adapterHttp = http ? new HttpStreamHandler(http, options, this.shared, isClosed) : null;
    this.others = this.adapterHttp === null ? [this.streams] : [this.streams, this.adapterHttp];
    this.app = this.createApp();
    this.stopSweep = sweepIdle(
      options.clock,
      config,
      config.maxPayloadBytes,
      () => this.clients(),
      (tick) => this.beginSweep(tick),
    );
  }

  /** Opens the port; a MeshError says why it could not. */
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
    // The library ends the process over files it can't use, so they are checked first.
    this.certificate = readCertificate(tls)?.text;
    const app = tls.cert
      ? uws().SSLApp({ cert_file_name: tls.cert, key_file_name: tls.key, ssl_prefer_low_memory_usage: true })
      : uws().App();
    app.ws('/*', this.behavior(app));
    const on = (method: 'get' | 'options' | 'any', path: string, serve: Serve): void => {
      const handle = this.lend((res: HttpResponse, req: HttpRequest) => {
        // After an answer the library would go on with what follows.
        if (hasUnclearLength(req)) res.close();
        else serve(app, res, req);
      });
      app[method](path, handle);
    };
    const serveEvents: Serve = (...asked) => this.streams.serve(...asked);
    if (this.options.script.events) {
      on('get', EVENTS_PATH, serveEvents);
      on('options', EVENTS_PATH, serveEvents);
    }
    for (const [path, serve] of this.adapterHttp?.routes ?? []) on('any', path, serve);
    on('any', '/*', (_app, res, req) => this.refusePlain(res, req));
    return app;
  }

  /** The library keeps its handlers for as long as the process lives, and with them the whole node; so it gets some that can be emptied. */
  private lend<Event extends unknown[]>(handle: (...event: Event) => void): (...event: Event) => void {
    const place: { handle: typeof handle | null } = { handle };
    this.lent.push(place);
    return (...event) => place.handle?.(...event);
  }

  private behavior(app: TemplatedApp): WebSocketBehavior<Attached> {
    const { config } = this;
    return {
      maxPayloadLength:
        config.maxPayloadBytes + Math.min(PAYLOAD_SLACK, Math.floor(this.options.waitingBytes / GATHERING)),
      idleTimeout: nativeIdle(config),
      // Only for clients that were stopped (read-throttle.ts): otherwise the sweep pings long before.
      sendPingsAutomatically: nativeIdle(config) > 0,
      // Bounds are kept by WebSocketConnection and Topic, which can count and can still say why they close.
      maxBackpressure: 0,
      upgrade: this.lend((res, req, context) => this.upgrade(app, res, req, context)),
      // No function of ours: see Handshake.decide.
      open: this.fresh.push.bind(this.fresh) as (ws: WebSocket<Attached>) => void,
      ...HEARD,
      close: this.lend((ws, code, message) => {
        if (this.fresh[0] === ws) this.opened();
        const connection = connectionOf(ws);
        this.connections.delete(connection.id);
        connection.closed(code, Buffer.from(message).toString());
      }),
    };
  }

  /** The upgrade of a handshake is done. */
  private opened(): void {
    const ws = this.fresh.pop();
    if (ws === undefined) return;
    const connection = connectionOf(ws);
    this.connections.set(connection.id, connection);
    connection.opened(ws);
  }

  private upgrade(app: TemplatedApp, res: HttpResponse, req: HttpRequest, context: us_socket_context_t): void {
    const url = req.getUrl();
    const address = endpointText(remoteOf(res, req, this.options.proxies));
    if (!this.servesWebSocket(url))
      return this.turnAway(res, address, { status: 404, body: this.notHere(url), drop: null });
    if (this.draining) return refuse(res, LEAVING.status, LEAVING.body);
    if (this.isFull(address)) return refuse(res, 503, this.full.body);
    const refusal = refusalOf(req, this.config);
    if (refusal !== null) return this.turnAway(res, address, refusal);
    this.valve ??= new SocketPauser(res);
    const id = this.options.newClientId();
    const connection = new WebSocketConnection(id, address, app, this.shared, this.valve);
    const request = requestOf(req, address);
    const handshake = new Handshake(connection, res, req, context, {
      over: (over) => this.handshakes.delete(over),
      opened: () => this.opened(),
    });
    this.handshakes.add(handshake);
    const decide = (verdict: HandshakeVerdict): void => handshake.decide(verdict);
    this.shared.tell(() => handshake.isOver || this.shared.script.handshake(connection, request, decide), 1);
  }

  private servesWebSocket(url: string): boolean {
    return this.paths.some(
      (path) =>
        path === url ||
        (this.options.script.paths !== undefined && path.endsWith('/*') && url.startsWith(path.slice(0, -1))),
    );
  }

  private turnAway(res: HttpResponse, address: string, refusal: HttpRejection): void {
    this.shared.refused(address, refusal);
    refuse(res, refusal.status, refusal.body, refusal.header);
  }

  private get full(): HttpRejection {
    const body = `This server is full: it takes ${this.config.maxConnections} connections (maxConnections).\n`;
    return { status: 503, body, drop: 'connection_limit' };
  }

  /** Tells who is turned away for it. */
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

  private refusePlain(res: HttpResponse, req: HttpRequest): void {
    const url = req.getUrl();
    if (!this.servesWebSocket(url)) return refuseAny(res, req, 404, this.notHere(url));
    refuseAny(res, req, 426, `${url} speaks WebSocket only: send an upgrade request.\n`, ['upgrade', 'websocket']);
  }

  private notHere(url: string): string {
    const plain = [this.options.script.events ? [EVENTS_PATH] : [], this.adapterHttp?.paths ?? []].flat();
    const also = plain.length > 0 ? `, HTTP at ${plain.join(' and ')}` : '';
    return `Nothing is at ${url.slice(0, 200)}: this server speaks WebSocket at ${this.paths.join(' and ')}${also}.\n`;
  }

  private beginSweep(tick: number): void {
    this.shared.tick = tick;
    if (this.config.idleTimeoutSeconds === 0) return;
    for (const handshake of this.handshakes) {
      if (tick - handshake.connection.lastActivityTick <= SWEEPS) continue;
      const body = 'The handshake was not answered in time.\n';
      handshake.decide({ accept: false, status: 503, body, drop: 'handshake_timeout' });
    }
  }

  /**
   * Takes new files for new connections. An app keeps its certificate for ever, so there is a new one for them. The port stays with the
   * app that opened it, which passes them on: to close a port, also for a moment, cuts off who is just connecting.
   */
  reloadTls(): void {
    const { tls } = this.config;
    // The library keeps something of each app for as long as the process lives, and a configuration may be read again every minute.
    if (!tls.cert || this.draining || readCertificate(tls)?.text === this.certificate) return;
    const before = this.app;
    this.app = this.createApp();
    this.replaced.push(before);
    if (this.listening === null) return;
    const { app } = this.listening;
    if (app !== before) app.removeChildAppDescriptor(before.getDescriptor());
    app.addChildAppDescriptor(this.app.getDescriptor());
  }

  /** Messages of that channel were missed here that cannot be had any more. */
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

  /** Takes no new clients from here on; those that are there stay. */
  stopListening(): void {
    this.draining = true;
    for (const handshake of this.handshakes) handshake.decide(LEAVING);
    this.pause();
  }

  /** Ends everything at once. */
  close(): void {
    this.stopListening();
    this.stopSweep();
    for (const app of [...this.replaced, this.app]) app.close();
    for (const place of this.lent) place.handle = null;
  }
}

function nativeIdle(config: ServerConfig): number {
  const longest = longestSilence(config, config.maxPayloadBytes);
  return longest > 0 && longest < NATIVE_IDLE / 2 ? NATIVE_IDLE : 0;
}

/** What comes of clients. It belongs to no server, see `lend`. */
const HEARD: WebSocketBehavior<Attached> = {
  message: (ws, message, binary) => connectionOf(ws).received(message, binary),
  ping: (ws) => connectionOf(ws).pinged(),
  pong: (ws) => connectionOf(ws).ponged(),
};

/** uWebSockets.js copies what was attached at the upgrade onto its own object; reading it there is no native call. */
function connectionOf(ws: WebSocket<Attached>): WebSocketConnection {
  return (ws as WebSocket<Attached> & Attached).connection;
}
