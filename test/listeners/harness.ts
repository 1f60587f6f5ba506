/** Listeners test fixtures: a manual clock, counters, a recording handler and clients. */
import { connect, type Socket } from 'node:net';
import type { Test } from 'tap';
import { WebSocket } from 'ws';
import { loadConfig } from '../../src/config/load.js';
import type { ServerConfig } from '../../src/config/schema.js';
import { formatClientId } from '../../src/core/clients/client-id.js';
import type { Connection, ContextStore, HandshakeRequest } from '../../src/core/clients/connection.js';
import type { Message } from '../../src/core/message/message.js';
import type { ChannelSubscribers, Clock, Log, LogFields, Meter, Subscriber } from '../../src/core/ports.js';
import type { HandshakeOutcome, Subscribe, WebSocketHandler } from '../../src/listeners/handlers.js';
import { Listeners } from '../../src/listeners/listeners.js';
import { Arrivals } from '../support/arrivals.js';

/** A clock with real event-loop ticks, whose timers fire only in `advance`. */
export class TestClock implements Clock {
  private time = 0;
  private timers = new Set<{ at: number; fn: () => void }>();

  now(): number {
    return this.time;
  }
  after(ms: number, fn: () => void) {
    const timer = { at: this.time + ms, fn };
    this.timers.add(timer);
    return () => void this.timers.delete(timer);
  }
  defer(fn: () => void): void {
    setImmediate(fn);
  }
  /** Advances the time and runs due timers in order, yielding to the event loop after each. */
  async advance(ms: number): Promise<void> {
    const end = this.time + ms;
    for (;;) {
      const next = [...this.timers].filter(({ at }) => at <= end).sort((a, b) => a.at - b.at)[0];
      if (!next) break;
      this.timers.delete(next);
      this.time = next.at;
      next.fn();
      await turn();
    }
    this.time = end;
  }
}

/** Waits two event-loop iterations, so that deferred work has run. */
export async function turn(): Promise<void> {
  for (let i = 0; i < 2; i++) await new Promise((resolve) => setImmediate(resolve));
}

export class Counts implements Meter {
  readonly sums = new Map<string, number>();
  count(name: string, by = 1, label = ''): void {
    const key = label ? `${name}:${label}` : name;
    this.sums.set(key, (this.sums.get(key) ?? 0) + by);
  }
  observe(): void {}
  get(key: string): number {
    return this.sums.get(key) ?? 0;
  }
}

/** A logger that records its lines. */
export class Lines implements Log {
  readonly all: string[] = [];
  readonly warnings: (LogFields | undefined)[] = [];
  debug(message: string): void {
    this.all.push(message);
  }
  info(message: string): void {
    this.all.push(message);
  }
  warn(message: string, fields?: LogFields): void {
    this.warnings.push(fields);
    this.all.push(message);
  }
  error(message: string): void {
    this.all.push(message);
  }
}

/** A no-op context store. The listeners never reads contexts. */
export const NO_CONTEXTS: ContextStore = { setContextValue() {}, setContext() {} };

/** A handler that accepts every client and records all calls. */
export class RecordingScript implements WebSocketHandler {
  readonly handshakes = new Arrivals<{ connection: Connection; request: HandshakeRequest }>();
  readonly messages = new Arrivals<{ connection: Connection; text: string; binary: boolean }>();
  readonly closes = new Arrivals<{ connection: Connection; error: string | null }>();

  authorize: (request: HandshakeRequest, done: (decision: HandshakeOutcome) => void) => void = (_request, done) =>
    done({ accept: true });

  handshake(connection: Connection, request: HandshakeRequest, done: (decision: HandshakeOutcome) => void): void {
    this.handshakes.push({ connection, request });
    this.authorize(request, done);
  }
  /** Rejects channels that start with "secret". */
  events(
    connection: Connection,
    request: HandshakeRequest,
    channels: readonly string[],
    done: (decision: HandshakeOutcome) => void,
  ): void {
    this.handshakes.push({ connection, request });
    if (!channels.some((channel) => channel.startsWith('secret'))) return this.authorize(request, done);
    done({ accept: false, status: 403, body: 'not yours' });
  }
  message(connection: Connection, data: Uint8Array, binary: boolean): void {
    this.messages.push({ connection, text: Buffer.from(data).toString('latin1'), binary });
  }
  closed(connection: Connection, error: string | null): void {
    this.closes.push({ connection, error });
  }
  readonly setContextValue = NO_CONTEXTS.setContextValue;
  readonly setContext = NO_CONTEXTS.setContext;
  /** Number of calls to `publication`. */
  presented = 0;
  publication(message: Message): Message | null {
    this.presented++;
    const text = Buffer.from(message.data).toString();
    return text === 'unpresentable' ? null : { ...message, data: Buffer.from(`<${text}>`) };
  }
}

export const CONFIG: ServerConfig = {
  ...loadConfig({ settings: { servers: [{}] } }).config.servers[0],
  port: 0,
  bind: '127.0.0.1',
  protocol: 'websocket',
  entry: 'entry.lua',
  maxSubscriptions: 100,
  maxPatterns: 100,
  options: [{ name: 'path', value: '/' }],
  idleTimeoutSeconds: 60,
  minBytesPerSecond: 8192,
  origins: [],
  apps: [],
  maxHeaderBytes: 16384,
  maxPayloadBytes: 65536,
  compression: false,
  compressionMinBytes: 256,
  maxBackpressureBytes: 1048576,
  slowConsumerPolicy: 'close',
  maxConnections: 1000,
  tls: { cert: '', key: '' },
};

export interface Setup {
  readonly listeners: Listeners;
  /** Subscribe calls of SSE clients, which the test must complete. */
  readonly subscribes: Arrivals<Parameters<Subscribe>>;
  /** Connections that the listeners unsubscribed from all channels. */
  readonly unsubscribed: readonly Subscriber[];
  readonly clock: TestClock;
  readonly counts: Counts;
  readonly log: Lines;
  readonly script: RecordingScript;
}

export function setup(share = false, waitingBytes?: number): Setup {
  const clock = new TestClock();
  const counts = new Counts();
  const log = new Lines();
  let counter = 0;
  const unsubscribed: Subscriber[] = [];
  const subscribes = new Arrivals<Parameters<Subscribe>>();
  const listeners = new Listeners({
    clock,
    random: { fraction: () => 0.5, uint32: () => 7 },
    meter: counts,
    log,
    newClientId: () => formatClientId(5, ++counter),
    subscribe: (...args) => subscribes.push(args),
    unsubscribe: (subscriber) => void unsubscribed.push(subscriber),
    share,
    waitingBytes,
  });
  return { listeners, subscribes, unsubscribed, clock, counts, log, script: new RecordingScript() };
}

/** Creates a listeners with a WebSocket listener that closes when the test ends. */
export async function serving(t: Test, config: Partial<ServerConfig> = {}): Promise<Setup & { readonly port: number }> {
  const set = setup();
  t.teardown(() => set.listeners.close());
  const { port } = await set.listeners.listenWebSocket({ ...CONFIG, ...config }, set.script);
  return { ...set, port };
}

/** A WebSocket client that records its messages. */
export class Client {
  readonly received = new Arrivals<string>();
  readonly closed: Promise<{ code: number; reason: string }>;
  private constructor(readonly socket: WebSocket) {
    socket.on('message', (data: Buffer, binary) => this.received.push((binary ? 'b:' : '') + data.toString('latin1')));
    this.closed = new Promise((resolve) =>
      socket.on('close', (code, reason) => resolve({ code, reason: reason.toString() })),
    );
    socket.on('error', () => {});
  }
  static open(port: number, path = '/', options: object = {}): Promise<Client> {
    const socket = new WebSocket(`ws://127.0.0.1:${port}${path}`, options);
    const client = new Client(socket);
    return new Promise((resolve, reject) => {
      socket.on('open', () => resolve(client));
      socket.on('error', reject);
      socket.on('unexpected-response', (_request, response) => {
        let body = '';
        response.on('data', (chunk) => {
          body += chunk;
        });
        response.on('end', () => reject(new Error(`${response.statusCode} ${body}`)));
      });
    });
  }
}

export class TestAudience implements ChannelSubscribers {
  readonly subscribers = new Set<Subscriber>();
  fanoutState: unknown = null;
  constructor(
    readonly channel: string,
    private readonly listeners: Pick<Listeners, 'sockets'>,
  ) {}
  join(subscriber: Subscriber): void {
    this.subscribers.add(subscriber);
    this.listeners.sockets.joined(this, subscriber);
  }
  leave(subscriber: Subscriber): void {
    this.subscribers.delete(subscriber);
    this.listeners.sockets.left(this, subscriber);
  }
  publish(text: string, binary = false): { success: number; fail: number } {
    return this.listeners.sockets.deliver(this, { channel: this.channel, data: Buffer.from(text), binary });
  }
}

/** Opens a TCP connection. */
export function dial(port: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, '127.0.0.1', () => resolve(socket));
    socket.once('error', reject);
  });
}
