/**
 * All the ways in which the core affects the world, and learns of it. The process plugs in uWebSockets.js, gRPC and the
 * operating system's clock; the simulator plugs in a virtual clock, a seeded random source and an in-memory network.
 * Nothing else in core/ may reach outside.
 */
import type { EventName } from './events.js';
import type { Frame } from './frames/index.js';
import type { Message } from './message.js';
import type { CounterName, HistogramName } from './metrics.js';

/** Time. The only source of "now" and of "later" in the core. */
export interface Clock {
  /** Milliseconds on a monotonic clock, with fractions. The zero point means nothing. */
  now(): number;
  /** Calls `fn` once, `ms` milliseconds from now. The returned function cancels it (and does nothing once it has run). */
  after(ms: number, fn: () => void): Cancel;
  /** Calls `fn` when the current event-loop turn's work is done: the moment at which batches leave. */
  defer(fn: () => void): void;
}
export type Cancel = () => void;

/** Chance. Seeded in the simulator. */
export interface Random {
  /** Uniform in [0, 1). */
  fraction(): number;
  /** Uniform integer in [0, 2^32). */
  uint32(): number;
}

/** A link as the core names it: one control stream and one data stream between two processes. */
export type LinkId = number;

/** Control frames are small and never wait behind payloads; payloads and their acknowledgements use the data lane. */
export type Lane = 'control' | 'data';

/** Streams to other nodes. Opens and authenticates (cluster name and secret), carries frames in order per lane, loses nothing silently. */
export interface Links {
  /** Starts opening a link; ends in `opened` or `closed` of LinkEvents, later, never within this call. */
  dial(address: string): LinkId;
  /**
   * Hands frames to a lane, in order; they are one batch. True: send on. False: taken, but the lane is full now; wait for
   * `drained` before sending more. A call on a closed link does nothing and returns false.
   */
  send(link: LinkId, lane: Lane, frames: readonly Frame[]): boolean;
  /** Closes both lanes after what was sent before has been flushed (bounded by a short time). No `closed` event follows. */
  close(link: LinkId, reason: string): void;
}

/** Why a link ended. `refused`: nobody listens there (the process is gone); `denied`: wrong cluster name, secret or certificate. */
export type LinkEnd = 'refused' | 'denied' | 'unreachable' | 'reset' | 'ended';

/** How a dial ended: its link did, or the handshake over it (peers/session-manager.ts). */
export type DialEnd = LinkEnd | 'open' | 'self' | 'redirect' | 'accused' | 'rejected';

/** What the links tell the core. Never called from within a call of Links. */
export interface LinkEvents {
  /**
   * Both lanes are open and authenticated. `dialed` is the address given to dial, null for an incoming link; `peer` is the node id of
   * the other side, by its own word: one node may have several addresses, and one address stand for several nodes.
   */
  opened(link: LinkId, dialed: string | null, peer: string): void;
  /** Frames of one batch, in the order they were sent. Payload bytes belong to the receiver. */
  received(link: LinkId, lane: Lane, frames: readonly Frame[]): void;
  drained(link: LinkId, lane: Lane): void;
  closed(link: LinkId, end: LinkEnd, text: string): void;
}

/** As whom a client is shown on channels with presence. */
export interface PresenceIdentity {
  /** Empty: nobody in particular. 255 bytes at most. */
  readonly user: string;
  /** Whatever it is to be shown with, 1 KB at most; JSON by custom. */
  readonly info: string;
}

/** Whom a message can be handed to: a client's connection, a back end's stream, a function of the embedding process. */
export interface Subscriber {
  /** Client id, unique in the mesh. */
  readonly id: string;
  /** The id of the client that it stands for, where it has none. */
  readonly standsFor?: string;
  /** False once the connection is closing or closed. The mesh refuses to subscribe it, because nothing would unsubscribe it again. */
  readonly isOpen?: boolean;
  /** As whom it is on channels with presence, unless `Mesh.setPresence` said otherwise; absent: it is not shown. */
  readonly presence?: PresenceIdentity;
  /** Channels and patterns that it may be subscribed to; absent: no bound. */
  readonly maxSubscriptions?: number;
  /** Most patterns among them. Without it there is no bound. */
  readonly maxPatterns?: number;
  /** Which messages of its channels and patterns are meant for it; absent: all. Others count neither as success nor as failure. */
  wants?(message: Message): boolean;
  /** False while it has much to read: what it missed on another channel waits until it has caught up. Absent: it always has. */
  hasRoom?(): boolean;
  /**
   * Hands over one message now, without waiting; false when it could not be taken (the taker has counted why). `name`: of the pattern
   * by which it comes, else of its channel.
   */
  onMessage(message: Message, name?: string): boolean;
  /**
   * Told, where it wants to know, that messages of that channel were missed here and cannot be had any more. Null: of any channel some
   * may have been, but for those with a history, which are told of one by one.
   */
  gap?(channel: string | null): void;
}

/** A subscriber that can recover a replay of any size. */
export interface ReplaySubscriber extends Subscriber {
  /**
   * Receives a large replay page by page before the subscribe completes. The next page is read when `hasRoom` is true. Without this
   * method the whole replay is buffered, up to `historyHeld` messages and `historyHeldBytes`.
   */
  replay?(messages: readonly Message[]): void;
  /** For protocols that must reply before they send messages: a large replay ends after its first page (`SubscribedAt.partial`). */
  readonly acceptsPartialReplay?: boolean;
}

/** The local subscribers of one channel. Made and kept by core/routing/subscription-registry.ts. */
export interface ChannelSubscribers {
  readonly channel: string;
  readonly subscribers: Iterable<Subscriber> & { readonly size: number };
  /** The sockets' own notes on this channel (which of its subscribers are on a native topic …), null at first. The core never looks. */
  fanoutState: unknown;
}

/** Counts of one delivery on this node; a subscriber is in exactly one of them. */
export interface Delivered {
  readonly success: number;
  readonly fail: number;
}

/** The connections of this node, as the core sees them. */
export interface LocalDelivery {
  /** Hands the message to every subscriber of the audience, keeping the order of calls per subscriber and channel. */
  deliver(audience: ChannelSubscribers, message: Message): Delivered;
  /** A subscriber was added to the audience (it is already in the set). */
  joined(audience: ChannelSubscribers, subscriber: Subscriber): void;
  /** A subscriber was removed from the audience (it is no longer in the set). */
  left(audience: ChannelSubscribers, subscriber: Subscriber): void;
  /** Client ids of all connections, subscribed or not; absent: nobody is there but subscribers. */
  ids?(): Iterable<string>;
}

/**
 * What the sockets have to send at the end of this event-loop turn. A turn must stay short, because others wait for it: the node that
 * probes this one first of all, which would think it dead.
 */
export interface OutputThrottle {
  /** It is enough for one turn: who can wait with more messages waits. */
  readonly isFull: boolean;
  /** Calls `go` once there is room again, by turns with others who wait. */
  whenFree(go: () => void): void;
}
/** Nobody ever waits for it. */
export const ENDLESS: OutputThrottle = { isFull: false, whenFree: (go) => go() };

/** What names stand for. */
export interface Resolver {
  /** Finds all addresses (host:port) of a seed (host:port, its host a name or an address). `done` is called once, at once or much later. */
  resolve(seed: string, done: (resolution: Resolution) => void): void;
}
/** At least one address, each once; or why not, for people: `ENOTFOUND`. */
export type Resolution =
  | { readonly ok: true; readonly addresses: readonly string[] }
  | { readonly ok: false; readonly why: string };

/** Plain values. A line with an `event` is kept for the operator besides. */
export type LogFields = Readonly<Record<string, unknown>> & { readonly event?: EventName };

/** Structured log lines. Levels as in docs/lua.md. */
export interface Log {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}

/** Numbers for operators; the names are rows of core/metrics.ts. `label` is the value of the row's label, where it has one. */
export interface Meter {
  /** Adds to a counter. */
  count(name: CounterName, by?: number, label?: string): void;
  /** Records a value (seconds, bytes) in a histogram. */
  observe(name: HistogramName, value: number): void;
}

/** Everything the mesh needs of the world. */
export interface Ports {
  readonly clock: Clock;
  readonly random: Random;
  readonly links: Links;
  readonly names: Resolver;
  readonly sockets: LocalDelivery;
  readonly log: Log;
  readonly meter: Meter;
}
