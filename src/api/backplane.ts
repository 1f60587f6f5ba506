/** What the API asks of the node. node/backplane.ts provides it; tests have a fake beside them. Outcomes are values; texts are for people. */
import type { Mesh } from '../core/mesh/mesh.js';
import type { CallOutcome } from '../core/message.js';
import type { Log, Meter } from '../core/ports.js';

/** Sums since the node started, and what it takes now. */
export interface NodeStats {
  readonly seconds: number;
  readonly publishes: number;
  readonly deliveries: number;
  /** Messages from clients. */
  readonly received: number;
  /** By reason (docs/operations.md "Reasons in drops_total"). */
  readonly drops: Readonly<Record<string, number>>;
  readonly cpuSeconds: number;
  readonly memoryBytes: number;
  /** The worst of the last second. */
  readonly loopDelayMs: number;
  /** What it may keep: `historyBytes` and `waitingBytes` of its configuration, or what follows from the memory there where they are 0. */
  readonly bounds: { readonly historyBytes: number; readonly waitingBytes: number };
}

export interface NodeReport {
  readonly nodeId: string;
  readonly state: string;
  readonly role: string;
  readonly address: string;
  readonly api: string;
  readonly version: string;
  readonly self: boolean;
  /** null where that node did not answer in time. */
  readonly connections: number | null;
  readonly channels: number | null;
  readonly subscriptions: number | null;
  /** Why it is not ready, as its /readyz says; empty when it is. */
  readonly reasons: readonly string[] | null;
  readonly figures: NodeStats | null;
  /** When and why it went, for a node that is dead or has left; null while it lives. */
  readonly gone: { readonly seconds: number; readonly why: string } | null;
  /** Seen from this node; null for itself. Milliseconds, bytes, counts. */
  readonly link: {
    readonly roundTripMs: number | null;
    readonly lastCanaryMs: number | null;
    readonly queueBytes: number;
    readonly dropped: number;
    readonly digest: string;
  } | null;
}

/** One direction of a link: what `from` knows of it. */
export interface LinkReport {
  readonly from: string;
  readonly to: string;
  readonly state: 'open' | 'closed';
  /** The third node that passes everything on, where the two do not reach each other. */
  readonly through: string | null;
  readonly roundTripMs: number | null;
  readonly lastCanaryMs: number | null;
  readonly queueBytes: number;
  readonly dropped: number;
}

/** Per second, on all nodes. */
export interface TrafficReport {
  readonly channel: string;
  readonly publishes: number;
  readonly deliveries: number;
}

/** One server's script on one node. */
export interface ScriptReport {
  readonly node: string;
  /** Its place in the configuration's list. */
  readonly server: number;
  readonly protocol: string;
  readonly entry: string;
  /** The same on every node that runs the same files. */
  readonly version: string;
  /** Since that version was loaded. */
  readonly seconds: number;
  readonly reloads: number;
  /** Why the files as they are now do not load; null while they run. */
  readonly refused: string | null;
  /** Callbacks started, those that ended with an error, and those that wait now. */
  readonly callbacks: number;
  readonly errors: number;
  readonly waiting: number;
  readonly connections: number;
  readonly timers: number;
  readonly memoryBytes: number;
  readonly memoryLimitBytes: number;
  /** The last errors with their tracebacks, the latest first. */
  readonly latest: readonly {
    readonly at: string;
    readonly callback: string;
    readonly error: string;
    readonly times: number;
  }[];
}

/** One topic of mix.queue on one node. */
export interface QueueReport {
  readonly node: string;
  readonly topic: string;
  readonly waiting: number;
  /** How long the oldest of them has waited. */
  readonly seconds: number;
  /** Values that consumers have and did not acknowledge. */
  readonly unacknowledged: number;
  readonly consumers: number;
}

/** Something that happened, as one or several nodes saw it. */
export interface EventReport {
  /** ISO 8601, by the clock of the first one that saw it. */
  readonly at: string;
  /** A name of core/events.ts; of a newer version perhaps another one. */
  readonly event: string;
  readonly level: 'info' | 'warn' | 'error';
  /** In words, as in the log. */
  readonly text: string;
  /** How often it came in a row. */
  readonly times: number;
  readonly nodes: readonly string[];
  /** Who and why: `member`, `reason` and the like, as in the log. */
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface ChannelReport {
  readonly channel: string;
  /** Subscriptions per node that a message would be handed to, those to patterns included; null where that node did not answer in time. */
  readonly subscribers: Readonly<Record<string, number | null>>;
  /** Patterns of any node that the channel matches. */
  readonly patterns: readonly string[];
  /** In the order in which they are asked. */
  readonly owners: readonly string[];
  /** Who would be sent to now, and why (mesh-status.ts RouteReason). */
  readonly route: readonly { readonly nodeId: string; readonly why: string }[];
  /** A publish here has to ask an owner, and `route` is what that one answered; null when none did. Null for who need not ask. */
  readonly lookup: { readonly answeredBy: string | null } | null;
  /**
   * Null for a channel without history. `position`: of its last message; null where there was none yet, or its sequencer, the first of
   * the keepers, did not answer. `messages`: that each of them keeps; null where it did not answer.
   */
  readonly history: {
    readonly position: string | null;
    readonly bytes: number;
    readonly keepers: readonly { readonly nodeId: string; readonly messages: number | null }[];
  } | null;
  /** It is told who is on it. */
  readonly presence: boolean;
}

/** Which channels to list. */
export interface ChannelQuery {
  /** What their names begin with. */
  readonly prefix: string;
  /** A pattern that they match (core/pattern.ts); empty: any. */
  readonly match: string;
  /** Only those behind this name; empty: from the first one on. */
  readonly after: string;
  readonly limit: number;
}

export interface ChannelList {
  /** By name. `subscribers` of the whole mesh, those to patterns not included, on so many `nodes`. */
  readonly channels: readonly { readonly channel: string; readonly subscribers: number; readonly nodes: number }[];
  /** `after` of the next page; null on the last one. */
  readonly next: string | null;
  /** Of all pages: how many channels each node has subscribers of; null where it did not answer in time. */
  readonly matching: Readonly<Record<string, number | null>>;
}

/** Clients that fit everything that is not empty. */
export interface ConnectionFilter {
  readonly id: string;
  readonly node: string;
  readonly user: string;
  /** They get what is published there, by the channel or by a pattern. */
  readonly channel: string;
  /** A pattern of the address without its port. */
  readonly address: string;
}

export interface ConnectionQuery extends ConnectionFilter {
  /** Only those behind this client id; empty: from the first one on. */
  readonly after: string;
  readonly limit: number;
}

export interface ConnectionReport {
  readonly id: string;
  readonly node: string;
  /** Empty while nobody has said who it is. */
  readonly user: string;
  readonly protocol: string;
  /** ip:port */
  readonly address: string;
  /** How long it has been connected. */
  readonly seconds: number;
  /** Sent to it and not taken yet. */
  readonly waitingBytes: number;
  readonly subscriptions: number;
  /** The first of its channels and patterns. */
  readonly channels: readonly string[];
}

export interface ConnectionList {
  /** By client id. */
  readonly connections: readonly ConnectionReport[];
  readonly next: string | null;
  /** Of all pages, per node; null where it did not answer in time. */
  readonly matching: Readonly<Record<string, number | null>>;
}

export interface ConnectionsClosed {
  readonly closed: number;
  /** Nodes that did not answer in time, and may have closed some. */
  readonly unconfirmed: readonly string[];
}

/** What `conn.call` can call on a connection. */
export const CONNECTION_CALLS = [
  'set_context_value',
  'set_context',
  'subscribe',
  'unsubscribe',
  'psubscribe',
  'punsubscribe',
  'close',
] as const;
export type ConnectionCall = (typeof CONNECTION_CALLS)[number];

/** What people and tools ask of the whole mesh. Every node is asked; what one does not answer in time is left out, or null. */
export interface Reports {
  /** `gone`: with those that ended lately. */
  nodes(gone: boolean, done: (nodes: readonly NodeReport[]) => void): void;
  /** Of all nodes, to all others. */
  links(done: (links: readonly LinkReport[]) => void): void;
  channel(channel: string, done: (report: ChannelReport) => void): void;
  channels(query: ChannelQuery, done: (list: ChannelList) => void): void;
  /** The busiest channels of the mesh; counted from the first question on. */
  traffic(limit: number, done: (channels: readonly TrafficReport[]) => void): void;
  connections(query: ConnectionQuery, done: (list: ConnectionList) => void): void;
  closeConnections(
    filter: ConnectionFilter,
    code: number,
    reason: string,
    done: (closed: ConnectionsClosed) => void,
  ): void;
  scripts(done: (scripts: readonly ScriptReport[]) => void): void;
  queues(done: (queues: readonly QueueReport[]) => void): void;
  /** What happened lately in the mesh, the newest first. */
  events(limit: number, done: (events: readonly EventReport[]) => void): void;
}

/** What back ends have of the mesh as everybody has it. */
type OfMesh =
  | 'nodeId'
  | 'publish'
  | 'subscribe'
  | 'unsubscribe'
  | 'positionOf'
  | 'history'
  | 'presence'
  | 'followPresence'
  | 'newClientId';

export interface Backplane extends Reports, Pick<Mesh, OfMesh> {
  readonly version: string;
  readonly log: Log;
  readonly meter: Meter;
  /** Why this node takes no publishes, in words, for /readyz and for error 104; empty when it does. */
  notReadyReasons(): readonly string[];
  /** Where several nodes of a machine share the ports: its name, the nodes that are up, and why those beside this one are not ready. */
  machine?(): { readonly name: string; readonly nodes: readonly string[]; readonly reasons: readonly string[] };
  /** The same for a caller that is traced (W3C's `traceparent`): what it publishes is written down. Null where that says no; absent: nobody asks. */
  traced?(traceparent: string): Backplane | null;
  send(clientId: string, data: Uint8Array, binary: boolean, done: (outcome: CallOutcome) => void): void;
  call(clientId: string, call: ConnectionCall, args: readonly unknown[], done: (outcome: CallOutcome) => void): void;
  /** Prometheus text. */
  metrics(): Promise<string>;
}
