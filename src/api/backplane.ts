/** The interface through which the API uses the node. node/build.ts implements it. */
import type { StorageStatus } from '../core/history/durable/status.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { PeerReport } from '../core/mesh-status.js';
import type { CallOutcome } from '../core/message.js';
import type { Log, Meter } from '../core/ports.js';

/** Counters since the node started, and its current resource usage. */
export interface NodeStats {
  readonly seconds: number;
  readonly publishes: number;
  readonly deliveries: number;
  /** Messages received from clients. */
  readonly received: number;
  /** Drop counts by reason. */
  readonly drops: Readonly<Record<string, number>>;
  readonly cpuSeconds: number;
  readonly memoryBytes: number;
  /** Maximum event-loop delay in the last second. */
  readonly loopDelayMs: number;
  /**
   * The effective memory limits for history and send buffers, either configured or derived from the available memory.
   */
  readonly bounds: { readonly historyBytes: number; readonly waitingBytes: number };
}

export interface NodeReport
  extends Pick<PeerReport, 'nodeId' | 'state' | 'role' | 'address' | 'api' | 'version' | 'zone'> {
  readonly self: boolean;
  /** Number of client connections, or null if the node did not respond in time. */
  readonly connections: number | null;
  /** Number of channels with subscribers, or null if the node did not respond in time. */
  readonly channels: number | null;
  /** Number of subscriptions, or null if the node did not respond in time. */
  readonly subscriptions: number | null;
  /** The reasons that the node's /readyz reports. Empty if it is ready. */
  readonly reasons: readonly string[] | null;
  readonly figures: NodeStats | null;
  /** How long ago and why the node died or left. Null for a live node. */
  readonly gone: { readonly seconds: number; readonly why: string } | null;
  /** The link from the reporting node to this node. Null for the reporting node itself. */
  readonly link: {
    readonly roundTripMs: number | null;
    readonly lastCanaryMs: number | null;
    readonly queueBytes: number;
    readonly dropped: number;
    readonly digest: string;
  } | null;
}

/** One direction of a peer link, as reported by `from`. */
export interface LinkReport {
  readonly from: string;
  readonly to: string;
  readonly state: 'open' | 'closed';
  /** The relay node, if the two nodes cannot connect directly. */
  readonly through: string | null;
  readonly roundTripMs: number | null;
  readonly lastCanaryMs: number | null;
  readonly queueBytes: number;
  readonly dropped: number;
}

/** A channel's cluster-wide rates, per second. */
export interface TrafficReport {
  readonly channel: string;
  readonly publishes: number;
  readonly deliveries: number;
}

/** The state of one server's script on one node. */
export interface ScriptReport {
  readonly node: string;
  /** Index of the server in the configuration. */
  readonly server: number;
  readonly protocol: string;
  readonly entry: string;
  /** Identical on all nodes that run the same files. */
  readonly version: string;
  /** Time since this version was loaded. */
  readonly seconds: number;
  readonly reloads: number;
  /** The error that prevents the current files from loading, or null. */
  readonly refused: string | null;
  /** Number of callbacks that have started. */
  readonly callbacks: number;
  /** Number of callbacks that have failed. */
  readonly errors: number;
  /** Number of callbacks that are currently suspended. */
  readonly waiting: number;
  readonly connections: number;
  readonly timers: number;
  readonly memoryBytes: number;
  readonly memoryLimitBytes: number;
  /** Recent errors with tracebacks, newest first. */
  readonly latest: readonly {
    readonly at: string;
    readonly callback: string;
    readonly error: string;
    readonly times: number;
  }[];
}

/** The state of one `mix.queue` topic on one node. */
export interface QueueReport {
  readonly node: string;
  readonly topic: string;
  readonly waiting: number;
  /** Age of the oldest queued value. */
  readonly seconds: number;
  /** Values that were delivered but not yet acknowledged. */
  readonly unacknowledged: number;
  readonly consumers: number;
}

/** The state of durable history on one node, with the figures of its disk. */
export interface NodeStorage extends StorageStatus {
  readonly diskBytes: number;
  /** Null if the file system does not report it. */
  readonly freeBytes: number | null;
  /** The number and total duration of disk syncs since the node started. */
  readonly syncs: number;
  readonly syncSeconds: number;
}

export interface StorageReport {
  readonly node: string;
  readonly self: boolean;
  /**
   * `storage` is null in three states: `disabled` (no data directory), `unsupported` (an older release) and `unknown`
   * (no response in time).
   */
  readonly state: StorageStatus['state'] | 'disabled' | 'unsupported' | 'unknown';
  readonly storage: NodeStorage | null;
}

/** A cluster event, as reported by one or more nodes. */
export interface EventReport {
  /** ISO 8601 time, from the first node that reported the event. */
  readonly at: string;
  /** An event name from core/events.ts. Newer nodes may report other names. */
  readonly event: string;
  readonly level: 'info' | 'warn' | 'error';
  /** The log message. */
  readonly text: string;
  /** Number of consecutive occurrences. */
  readonly times: number;
  readonly nodes: readonly string[];
  /** The log fields, such as `member` and `reason`. */
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface ChannelReport {
  readonly channel: string;
  /** Subscriptions per node, including matching patterns. Null for a node that did not respond in time. */
  readonly subscribers: Readonly<Record<string, number | null>>;
  /** Subscribed patterns on any node that match the channel. */
  readonly patterns: readonly string[];
  /** The channel's directory owners, in lookup order. */
  readonly owners: readonly string[];
  /** The nodes that a publish would be sent to now, each with its `RouteReason`. */
  readonly route: readonly { readonly nodeId: string; readonly why: string }[];
  /**
   * The directory lookup that produced `route`, or null if this node needs no lookup. `answeredBy` is the directory
   * owner that responded, or null if none did.
   */
  readonly lookup: { readonly answeredBy: string | null } | null;
  /**
   * Null for a channel without history. `keepers` lists the replicas, leader first; `messages` is null for a replica
   * that did not respond. `position` is null if the channel is empty or the leader did not respond.
   */
  readonly history: {
    readonly position: string | null;
    readonly bytes: number;
    readonly keepers: readonly { readonly nodeId: string; readonly messages: number | null }[];
  } | null;
  /** True if presence is enabled for the channel. */
  readonly presence: boolean;
}

/** The filter and pagination parameters for listing channels. */
export interface ChannelQuery {
  /** Channel name prefix. */
  readonly prefix: string;
  /** A channel pattern (core/pattern.ts). Empty matches all channels. */
  readonly match: string;
  /** Lists channels after this name. Empty starts at the beginning. */
  readonly after: string;
  readonly limit: number;
}

export interface ChannelList {
  /**
   * The channels, sorted by name. `subscribers` is the cluster-wide count, excluding pattern subscribers. `nodes` is
   * the number of nodes that have subscribers.
   */
  readonly channels: readonly { readonly channel: string; readonly subscribers: number; readonly nodes: number }[];
  /** The `after` value for the next page, or null on the last page. */
  readonly next: string | null;
  /** Matching channels per node, across all pages. Null for a node that did not respond in time. */
  readonly matching: Readonly<Record<string, number | null>>;
}

/** Selects the connections that match every non-empty field. */
export interface ConnectionFilter {
  readonly id: string;
  readonly node: string;
  readonly user: string;
  /** Matches connections subscribed to this channel, directly or through a pattern. */
  readonly channel: string;
  /** A pattern for the IP address. */
  readonly address: string;
}

export interface ConnectionQuery extends ConnectionFilter {
  /** Lists connections after this client ID. Empty starts at the beginning. */
  readonly after: string;
  readonly limit: number;
}

export interface ConnectionReport {
  readonly id: string;
  readonly node: string;
  /** Empty if no user has been set. */
  readonly user: string;
  readonly protocol: string;
  /** The client's `ip:port`. */
  readonly address: string;
  /** Age of the connection. */
  readonly seconds: number;
  /** Size of the send buffer. */
  readonly waitingBytes: number;
  readonly subscriptions: number;
  /** The first few channels and patterns that the connection is subscribed to. */
  readonly channels: readonly string[];
}

export interface ConnectionList {
  /** Sorted by client ID. */
  readonly connections: readonly ConnectionReport[];
  readonly next: string | null;
  /** Matching connections per node, across all pages. Null for a node that did not respond in time. */
  readonly matching: Readonly<Record<string, number | null>>;
}

export interface ConnectionsClosed {
  readonly closed: number;
  /** Nodes that did not respond in time. They may still have closed connections. */
  readonly unconfirmed: readonly string[];
}

/** The connection methods that `conn.call` can invoke. */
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

/** Cluster-wide admin queries. Data from a node that does not respond in time is omitted or null. */
export interface Reports {
  /** Lists the nodes. If `gone` is true, includes nodes that recently died or left. */
  nodes(gone: boolean, done: (nodes: readonly NodeReport[]) => void): void;
  /** Lists the links between all pairs of nodes. */
  links(done: (links: readonly LinkReport[]) => void): void;
  channel(channel: string, done: (report: ChannelReport) => void): void;
  channels(query: ChannelQuery, done: (list: ChannelList) => void): void;
  /** Lists the busiest channels. Counting starts with the first query. */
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
  storage(done: (reports: readonly StorageReport[]) => void): void;
  /** Declares a node's stored data permanently lost. Calls `done` with an error message, or null if it is accepted. */
  forgetStorageNode(nodeId: string, done: (problem: string | null) => void): void;
  /** Lists recent cluster events, newest first. */
  events(limit: number, done: (events: readonly EventReport[]) => void): void;
}

/** The members of `Mesh` that the API uses directly. */
type MeshMethods =
  | 'nodeId'
  | 'publish'
  | 'subscribe'
  | 'unsubscribe'
  | 'isDurable'
  | 'positionOf'
  | 'history'
  | 'presence'
  | 'followPresence'
  | 'newClientId';

export interface Backplane extends Reports, Pick<Mesh, MeshMethods> {
  readonly version: string;
  readonly log: Log;
  readonly meter: Meter;
  /** Returns the reasons why this node cannot accept publishes, for /readyz and error 104. Empty if it is ready. */
  notReadyReasons(): readonly string[];
  /**
   * Present with `--workers`. Returns the machine's name, its running nodes, and the reasons why other workers are not
   * ready.
   */
  machine?(): { readonly name: string; readonly nodes: readonly string[]; readonly reasons: readonly string[] };
  /**
   * Returns a backplane that traces publishes under a W3C `traceparent`, or null if the request is not sampled. Absent
   * if tracing is off.
   */
  traced?(traceparent: string): Backplane | null;
  send(clientId: string, data: Uint8Array, binary: boolean, done: (outcome: CallOutcome) => void): void;
  call(clientId: string, call: ConnectionCall, args: readonly unknown[], done: (outcome: CallOutcome) => void): void;
  /** Returns the metrics in Prometheus text format. */
  metrics(): Promise<string>;
}
