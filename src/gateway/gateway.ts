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

export interface Gateway {
  /** Opens a server of protocol `websocket`. Fails with a MeshError that names port and reason. */
  listenWebSocket(config: ServerConfig, script: WebSocketHandler): Promise<Listening>;
  /** The same for protocol `socket`. */
  listenSocket(config: ServerConfig, script: TcpHandler): Promise<Listening>;
  readonly sockets: LocalDelivery;
  readonly outflow: OutputThrottle;
  /** The node-wide limit of send buffers, which the API listeners share. */
  readonly outbound: OutboundBudget;
  /** A connection of this node. */
  connection(id: string): Connection | undefined;
  /** All of them, server by server. */
  connections(): Iterable<Connection>;
  /** Open connections. */
  count(): number;
  /** Open connections by protocol, for the gauge. */
  counts(): ReadonlyMap<string, number>;
  /** Messages of that channel, with a history, were missed here that cannot be had any more. */
  missed(channel: string): void;
  /** Reads the certificates again, for new connections. Files that can't be used change nothing, and the log says why. */
  reloadTls(): boolean;
  /** Takes no new clients until `resume`; those there are stay. */
  pause(): void;
  resume(): void;
  /**
   * Takes no new clients, closes those there are with 1012 over so many seconds, in random order, and `others` among them. Done when
   * all clients of the gateway are gone.
   */
  drain(seconds: number, others?: readonly Closable[]): Promise<void>;
  /** Ends everything at once. */
  close(): void;
}

/** What is over maxHeaderBytes by so little is answered 431; the library closes beyond it. */
const HEAD_ROOM = 4096;
/** After the last close was sent, how long drain waits for clients that don't finish the closing handshake. */
const FAREWELL_MS = 3000;

export function createGateway(options: GatewayOptions): Gateway {
  const { clock, random, log, share = false, maxHeaderBytes = 0, waitingBytes = Number.POSITIVE_INFINITY } = options;
  const turn = new WriteBatcher(clock);
  if (!allowHeads(maxHeaderBytes + HEAD_ROOM))
    log.warn('heads of requests are bounded lower: an earlier node of this process said so', { maxHeaderBytes });
  const servers: Server[] = [];
  const intake = new ReadThrottle(clock, turn, () => sources(servers));
  const outboundBudget = new OutboundBudget(waitingBytes, clock);
  outboundBudget.track(() => connectionsOf(servers));
  const proxies = new TrustedProxies(options.trustedProxies ?? []);
  const common = {
    unfinished: new InboundBudget(),
    ...options,
    share,
    turn,
    intake,
    outboundBudget,
    waitingBytes,
    proxies,
  };
  const open = async (server: Server): Promise<Listening> => {
    try {
      await server.open();
    } catch (error) {
      server.close();
      throw error;
    }
    servers.push(server);
    return server;
  };
  const count = () => [...kindsOf(servers)].reduce((sum, { connections }) => sum + connections.size, 0);
  return {
    listenWebSocket: async (config, script) => open(new WebSocketListener({ ...common, config, script })),
    listenSocket: async (config, script) => open(new TcpListener({ ...common, config, script })),
    sockets: new Fanout(turn, options.meter, () => idsOf(servers)),
    outflow: turn,
    outbound: outboundBudget,
    connection(id) {
      for (const { connections } of kindsOf(servers)) if (connections.has(id)) return connections.get(id);
      return undefined;
    },
    connections: () => connectionsOf(servers),
    count,
    counts: () => countsOf(servers),
    missed(channel) {
      for (const server of servers) server.missed?.(channel);
    },
    reloadTls: () => reloadCertificates(servers, log),
    pause() {
      for (const server of servers) server.pause();
    },
    resume() {
      for (const server of servers) {
        if (!server.resume()) log.error('client port lost while it was closed', { port: server.port });
      }
    },
    async drain(seconds, others = []) {
      for (const server of servers) server.stopListening();
      await closeGradually([...connectionsOf(servers), ...others], seconds, clock, random);
      await gone(count, clock, () => this.close());
    },
    close() {
      for (const server of servers) server.close();
    },
  };
}

/** What has connections: the servers, and those of them that have clients over plain HTTP, once more for these. */
function* kindsOf(servers: readonly Server[]): Iterable<Kind> {
  for (const server of servers) {
    yield server;
    yield* server.others ?? [];
  }
}

function* connectionsOf(servers: readonly Server[]): Iterable<Connection & Closable & BufferedConnection> {
  for (const { connections } of kindsOf(servers)) yield* connections.values();
}

function* idsOf(servers: readonly Server[]): Iterable<string> {
  for (const { connections } of kindsOf(servers)) yield* connections.keys();
}

function countsOf(servers: readonly Server[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { protocol, connections } of kindsOf(servers))
    counts.set(protocol, (counts.get(protocol) ?? 0) + connections.size);
  return counts;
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
