/** The gateway of a node: its client servers, their connections, and delivery to them. node/build.ts makes one and wires it. */

import type { ServerConfig } from '../config/schema.js';
import type { Connection } from '../core/connection.js';
import type { Clock, LocalDelivery, Log, Meter, OutputThrottle, Random, Subscriber } from '../core/ports.js';
import { InboundBudget } from '../flow-control/inbound-budget.js';
import { type BufferedConnection, OutboundBudget } from '../flow-control/outbound-budget.js';
import { TrustedProxies } from '../net/trusted-proxies.js';
import { type Closable, closeGradually } from './drain.js';
import { Fanout } from './fanout.js';
import type { Subscribe, TcpHandler, WebSocketHandler } from './handlers.js';
import type { ServerOptions } from './listener-context.js';
import { ReadThrottle } from './read-throttle.js';
import { TcpListener } from './tcp/listener.js';
import { allowHeads } from './uws.js';
import type { WebSocketConnection } from './websocket/connection.js';
import { WebSocketListener } from './websocket/listener.js';
import { WriteBatcher } from './write-batcher.js';

export interface GatewayOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly meter: Meter;
  readonly log: Log;
  /** A new id for each connection (core/client-id.ts). */
  readonly newClientId: () => string;
  /**
   * Takes a connection off all its channels. Called right before it is closed, so that no publish counts a failure because
   * of a client that is being told to go, and when it is gone.
   */
  readonly unsubscribe: (subscriber: Subscriber) => void;
  /** For clients that say with their request what they follow (server-sent events). */
  readonly subscribe: Subscribe;
  /** Client ports are shared with other processes of this machine (SO_REUSEPORT: `--workers`); else a taken port is an error. */
  readonly share?: boolean;
  /** Addresses and networks of proxies whose word on a client's address is believed. */
  readonly trustedProxies?: readonly string[];
  /** The largest `maxHeaderBytes` of all servers: the library has one bound for the whole process. */
  readonly maxHeaderBytes?: number;
  /** Bound of what waits for all clients together, in bytes. */
  readonly waitingBytes?: number;
  /** Bounds what clients have sent and nobody has handled; nothing does when left out. */
  readonly unfinished?: InboundBudget;
}

/** Clients of one kind. */
interface Kind {
  readonly protocol: string;
  readonly connections: ReadonlyMap<string, Connection & Closable & BufferedConnection>;
}

/** What the gateway knows of a server, whatever its protocol. */
interface Server extends Kind {
  readonly protocol: 'websocket' | 'socket';
  readonly port: number;
  /** Its clients over plain HTTP, by what they speak. */
  readonly others?: readonly Kind[];
  missed?(channel: string): void;
  open(): Promise<void>;
  reloadTls(): void;
  stopListening(): void;
  /** Takes no new clients for a while; those that are there stay. */
  pause(): void;
  /** Takes them again, unless it stopped for good. False where the port could not be opened again. */
  resume(): boolean;
  close(): void;
}

/** An open server. */
export interface Listening {
  /** The real port, also where the configuration says 0. */
  readonly port: number;
}

/** What is over maxHeaderBytes by so little is answered 431; the library closes beyond it. */
const HEAD_ROOM = 4096;
/** After the last close was sent, how long drain waits for clients that don't finish the closing handshake. */
const FAREWELL_MS = 3000;

export class Gateway {
  readonly sockets: LocalDelivery;
  readonly outflow: OutputThrottle;
  /** The node-wide limit of send buffers, which the API listeners share. */
  readonly outbound: OutboundBudget;
  private readonly servers: Server[] = [];
  private readonly shared: Omit<ServerOptions<unknown>, 'config' | 'script'>;

  constructor(options: GatewayOptions) {
    const { clock, log, share = false, maxHeaderBytes = 0, waitingBytes = Number.POSITIVE_INFINITY } = options;
    const turn = new WriteBatcher(clock);
    if (!allowHeads(maxHeaderBytes + HEAD_ROOM))
      log.warn('heads of requests are bounded lower: an earlier node of this process said so', { maxHeaderBytes });
    this.outflow = turn;
    this.sockets = new Fanout(turn, options.meter, () => this.ids());
    this.outbound = new OutboundBudget(waitingBytes, clock);
    this.outbound.track(() => this.connections());
    const intake = new ReadThrottle(clock, turn, () => sources(this.servers));
    const proxies = new TrustedProxies(options.trustedProxies ?? []);
    this.shared = {
      unfinished: new InboundBudget(),
      ...options,
      share,
      turn,
      intake,
      outboundBudget: this.outbound,
      waitingBytes,
      proxies,
    };
  }

  /** Opens a WebSocket listener. Rejects with a MeshError that names the port and the cause. */
  async listenWebSocket(config: ServerConfig, script: WebSocketHandler): Promise<Listening> {
    return this.open(new WebSocketListener({ ...this.shared, config, script }));
  }

  /** Opens a TCP listener. Rejects like `listenWebSocket`. */
  async listenSocket(config: ServerConfig, script: TcpHandler): Promise<Listening> {
    return this.open(new TcpListener({ ...this.shared, config, script }));
  }

  private async open(server: Server): Promise<Listening> {
    try {
      await server.open();
    } catch (error) {
      server.close();
      throw error;
    }
    this.servers.push(server);
    return server;
  }

  /** Yields the connections of each listener, grouped by transport. */
  private *kinds(): Iterable<Kind> {
    for (const server of this.servers) {
      yield server;
      yield* server.others ?? [];
    }
  }

  private *ids(): Iterable<string> {
    for (const { connections } of this.kinds()) yield* connections.keys();
  }

  connection(id: string): Connection | undefined {
    for (const { connections } of this.kinds()) if (connections.has(id)) return connections.get(id);
    return undefined;
  }

  *connections(): Iterable<Connection & Closable & BufferedConnection> {
    for (const { connections } of this.kinds()) yield* connections.values();
  }

  /** Returns the number of open connections. */
  count(): number {
    return [...this.kinds()].reduce((sum, { connections }) => sum + connections.size, 0);
  }

  /** Returns the number of open connections by protocol. */
  counts(): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    for (const { protocol, connections } of this.kinds())
      counts.set(protocol, (counts.get(protocol) ?? 0) + connections.size);
    return counts;
  }

  /** Notifies the listeners that this node missed messages of a channel and cannot recover them from history. */
  missed(channel: string): void {
    for (const server of this.servers) server.missed?.(channel);
  }

  /** Reloads the certificates for new connections. Returns false, and logs the cause, if a listener kept its old one. */
  reloadTls(): boolean {
    return reloadCertificates(this.servers, this.shared.log);
  }

  /** Stops accepting connections until `resume`. Existing connections stay open. */
  pause(): void {
    for (const server of this.servers) server.pause();
  }

  resume(): void {
    for (const server of this.servers) {
      if (!server.resume()) this.shared.log.error('client port lost while it was closed', { port: server.port });
    }
  }

  /**
   * Stops accepting connections, then closes the existing ones and `others` with code 1012, in random order over `seconds`.
   * Resolves when the gateway has no connections left.
   */
  async drain(seconds: number, others: readonly Closable[] = []): Promise<void> {
    const { clock, random } = this.shared;
    for (const server of this.servers) server.stopListening();
    await closeGradually([...this.connections(), ...others], seconds, clock, random);
    await gone(
      () => this.count(),
      clock,
      () => this.close(),
    );
  }

  /** Closes all listeners and connections immediately. */
  close(): void {
    for (const server of this.servers) server.close();
  }
}

/** Clients whose reading can be stopped by the intake. */
function* sources(servers: readonly Server[]): Iterable<WebSocketConnection> {
  for (const { protocol, connections } of servers) {
    if (protocol === 'websocket') yield* connections.values() as Iterable<WebSocketConnection>;
  }
}

/** Waits until no connection is left. Who does not take its end has no network any more, and its script would wait: after a short time it is cut off. */
function gone(count: () => number, clock: Clock, cut: () => void): Promise<void> {
  const deadline = clock.now() + FAREWELL_MS;
  return new Promise((resolve) => {
    const look = () => {
      if (count() > 0 && clock.now() < deadline) return void clock.after(20, look);
      if (count() > 0) cut();
      resolve();
    };
    look();
  });
}

/** Returns false if a server kept its old certificate. */
function reloadCertificates(servers: readonly Server[], log: Log): boolean {
  let good = true;
  for (const server of servers) {
    try {
      server.reloadTls();
    } catch (error) {
      good = false;
      log.error('certificate not replaced', {
        event: 'certificate_refused',
        port: server.port,
        reason: (error as Error).message,
      });
    }
  }
  return good;
}
