/** A client's connection on its node: the gateway has it, and scripts, adapters and the API work with it. */
import type { Message, SubscribeOutcome } from './message.js';
import type { Subscriber } from './ports.js';

/** `dropped`: over the outbound bound of a server with `onSlow: drop`; `slow_consumer`: over it and being closed; `refused`: protocol_encode failed. */
export type SendOutcome = 'sent' | 'dropped' | 'slow_consumer' | 'closed' | 'refused';

/** A client's connection on this node. */
export interface Connection extends Subscriber {
  /** The script of the server that it came in by, which keeps its context. */
  readonly contexts: ContextStore;
  readonly maxSubscriptions: number;
  readonly maxPatterns: number;
  readonly protocol: 'websocket' | 'socket';
  /** "ip:port" */
  readonly remoteAddress: string;
  /** Who the client is, as its login or its script says; empty while nobody has said. */
  user: string;
  /** What it is shown with on channels with presence: JSON, or empty. */
  info: string;
  /** How long it has been connected. */
  readonly ageSeconds: number;
  /** Bytes that wait for the client. */
  readonly bufferedBytes: number;
  /** False from the moment the socket is gone or being closed. */
  readonly isOpen: boolean;
  /** This node ends it (the script, the API, a bound): nothing more of what the client sent is handled. */
  readonly isEnding: boolean;
  /** The script's own notes on this connection; the gateway never looks. */
  scriptState: unknown;
  /** Who has to know of its subscriptions; null where the mesh alone does. */
  readonly adapter: AdapterSession | null;
  /**
   * Its messages of that channel are what the script makes of them (`publication`), or their bytes. To be set before it subscribes;
   * forgotten when it leaves the channel.
   */
  setPublishHook(channel: string, yes: boolean): void;
  usesPublishHook(channel: string): boolean;
  /** Takes what it missed, in order, beyond the bound of what may wait for it: else a slow client could never catch up. */
  replay(messages: readonly Message[]): void;
  /** Writes bytes to the client as they are (`conn:send`). `data` may be lent: it is copied or written before the call returns. */
  send(data: Uint8Array, binary: boolean): SendOutcome;
  /** Hands over what came through the mesh (publish, mesh.send): like send, but framed by `protocol_encode` on a socket server. */
  deliver(data: Uint8Array, binary: boolean): SendOutcome;
  /** Closes politely. WebSocket: close frame with code (default 1000) and reason (at most 123 bytes); socket: end after what is queued. */
  close(code?: number, reason?: string): void;
  /** Stops and restarts reading from the client, as far as the transport can. */
  pause(): void;
  resume(): void;
}

/** What an adapter keeps for a connection. Subscribing goes through it, so that its client is told. */
export interface AdapterSession {
  /** `done` is called once, perhaps at once. */
  subscribe(channel: string, done: (outcome: SubscribeOutcome) => void): void;
  /** False when it was not on the channel. */
  unsubscribe(channel: string): boolean;
  unsubscribeAll(): void;
}

/** Filters or encodes the messages of one channel for one connection. */
export interface ChannelView {
  /** Unwanted messages count neither as delivered nor as failed. */
  wants(message: Message): boolean;
  /** Returns the frame to send, or null to send nothing. It is called once per message, in order. */
  published(message: Message): Message | null;
  /** Reports that the last frame was not sent. */
  dropped?(): void;
}

/** A connection of a websocket server, with what an adapter needs of it beside. */
export interface FramedConnection extends Connection {
  adapter: AdapterSession | null;
  /** Sets the view of a channel before subscribing to it. Null removes the view after unsubscribing. */
  setView(channel: string, view: ChannelView | null): void;
  /** Writes a frame as it is, where `send` puts bytes into the adapter's idiom. `data` may be lent. */
  write(data: Uint8Array, binary: boolean): SendOutcome;
  /** The same, for messages that the client had missed: beyond the bound of what may wait for it, as `replay`. */
  writeMissed(data: Uint8Array, binary: boolean): void;
}

/** The upgrade request, as `on_handshake` sees it. */
export interface HandshakeRequest {
  readonly method: string;
  /** Path with query. */
  readonly requestUri: string;
  /** "HTTP/1.1" */
  readonly serverProtocol: string;
  readonly host: string;
  /** "ip:port" */
  readonly remoteAddress: string;
  /** Lower-case name, value; in the order received. */
  readonly headers: readonly (readonly [string, string])[];
}

/** What scripts know of their connections, as the API reaches it. `done` is told why it could not be set, else null. */
export interface ContextStore {
  setContextValue(connection: Connection, key: string, value: unknown, done: (problem: string | null) => void): void;
  setContext(
    connection: Connection,
    values: Readonly<Record<string, unknown>>,
    done: (problem: string | null) => void,
  ): void;
}
