/**
 * The interfaces through which the client listeners call scripts and adapters. core/clients/connection.ts defines the
 * interfaces for calls in the opposite direction.
 */

import type {
  Connection,
  ContextStore,
  FramedConnection,
  GapDecision,
  HandshakeRequest,
} from '../core/clients/connection.js';
import type { ClientSubscribeOptions, Message, SubscribeOutcome } from '../core/message/message.js';
import type { CloseReason } from './close-reasons.js';
import type { ExchangeRoute } from './exchange.js';

/** Transforms a channel message for a group of subscribers. */
export interface MessageEncoder {
  /** Unique within a listener. Must not contain whitespace. */
  readonly name: string;
  /**
   * Returns the encoded message, which is cached so that all subscribers share it. Returns null, and counts a drop, if
   * encoding fails.
   */
  published(message: Message): Message | null;
}

/**
 * Encodes channel messages, direct messages and close reasons for an adapter's protocol. All connections with the same
 * wire format share one codec.
 */
export interface Codec extends MessageEncoder {
  /** Set if the protocol allows several messages in one WebSocket frame, with these bytes between them. */
  readonly separator?: Uint8Array;
  /** Encodes a direct message. */
  sent(data: Uint8Array, binary: boolean, isString?: boolean): { readonly data: Uint8Array; readonly binary: boolean };
  /** Translates a close reason to the protocol's own code and text. */
  closeReason(closeReason: CloseReason): CloseReason;
}

/** A codec for HTTP streaming, in which frames must be self-delimiting. */
export interface StreamCodec extends Codec {
  readonly contentType: string;
  /** A no-op frame. */
  readonly filler: Uint8Array;
  /** Returns the final frame, which carries the close reason. */
  encodeClose(closeReason: CloseReason): Uint8Array;
}

/** Subscribes a connection. Missed messages are replayed before `done` is called. */
export type Subscribe = (
  connection: Connection,
  channel: string,
  done: (outcome: SubscribeOutcome) => void,
  options?: ClientSubscribeOptions,
) => void;

export type HandshakeOutcome =
  /**
   * `protocol` is one of the subprotocols that the client offered, if any. `codec` is the adapter's codec. `first` is
   * data from the request URL, handled as the client's first message.
   */
  | { readonly accept: true; readonly protocol?: string; readonly codec?: Codec; readonly first?: Uint8Array }
  /** `drop` is the drop reason to count if the rejection did not come from the script. */
  | { readonly accept: false; readonly status: number; readonly body: string; readonly drop?: string };

/** `withoutReplay` lists the channels of an accepted SSE request whose history the client must not read. */
export type EventsOutcome = HandshakeOutcome & { readonly withoutReplay?: readonly string[] };

/** The handler methods that every listener needs. */
export interface ServerScript extends ContextStore {
  /** Runs `on_publish` for a message. Returns null if the script fails, and `skipped` if it returns nothing. */
  publication(message: Message): Message | 'skipped' | null;
  /** Runs `on_gap` once for each `gap` object, and passes its result to each caller. */
  decideGap?(gap: { readonly channel: string | null }, done: (decision: GapDecision) => void): void;
  /** Runs `on_consumer_event`, which tells a client that its subscription has ended. */
  consumerEvent?(clientId: string, channel: string, event: string): void;
}

/** An HTTP endpoint on a WebSocket listener's port. The listener applies its origin and header limits first. */
export interface HttpRoute {
  /** A path that ends in `/*` matches every path with that prefix. */
  readonly path: string;
  /** Lowercase method names. Other methods get a 405. */
  readonly methods: readonly string[];
  /** A larger body is answered with 413. The default is the listener's `maxPayloadBytes`. */
  readonly maxBodyBytes?: number;
  /** Names the settings that determine `maxBodyBytes`, for the error message. */
  readonly maxBodySource?: string;
  /**
   * Must call `respond` once, even after the client has disconnected. Until then, a large body is charged to the budget for
   * waiting requests.
   */
  serve(request: HandshakeRequest, body: Uint8Array, respond: (status: number, json?: string) => void): void;
}

/** The plain HTTP endpoints that an adapter serves on its WebSocket port. */
export interface HttpEndpoints {
  /** Paths that serve streaming responses. `handshake` admits these clients and must choose a StreamCodec. */
  readonly streams: readonly string[];
  readonly routes: readonly HttpRoute[];
  /** The requests of an HTTP protocol that the adapter implements itself. */
  readonly exchanges?: ExchangeRoute;
}

/**
 * The script or adapter behind a WebSocket listener. Methods must not throw: the handler logs and counts its own
 * errors.
 */
export interface WebSocketHandler extends ServerScript {
  /** Returns the WebSocket paths, if they differ from the configured one. A path that ends in `/*` matches by prefix. */
  paths?(configured: string): readonly string[];
  /** Returns the adapter's plain HTTP endpoints, if it has any. */
  http?(configured: string): HttpEndpoints;
  /** Reports that the channel's subscribers missed messages that cannot be recovered. */
  missed?(channel: string): void;
  /** Must call `done` exactly once, possibly synchronously. Sends fail until the connection is accepted. */
  handshake(connection: FramedConnection, request: HandshakeRequest, done: (decision: HandshakeOutcome) => void): void;
  /** Runs after the WebSocket upgrade and before the first message, so that the adapter can send a greeting or close. */
  opened?(connection: FramedConnection): void;
  /** Like `handshake`, for an SSE request. Handlers without SSE support omit it. */
  events?(
    connection: FramedConnection,
    request: HandshakeRequest,
    channels: readonly string[],
    done: (decision: EventsOutcome) => void,
  ): void;
  /** Returns false if SSE clients must not receive maps. A handler that omits it allows them. */
  allowsSseMaps?(): boolean;
  /** `data` is valid only during the call. */
  message(connection: FramedConnection, data: Uint8Array, binary: boolean): void;
  /** The last call for a connection. `error` is null for a clean close. */
  closed(connection: FramedConnection, error: string | null): void;
}

/** The script behind a TCP listener, which is responsible for framing and buffering. */
export interface TcpHandler extends ServerScript {
  /** Returns the reason to close a connection, or null. It is asked before `connected`, and before the first `received`. */
  socketRefusal?(remoteAddress: string, firstBytes?: Uint8Array): string | null;
  connected(connection: Connection): void;
  /** `chunk` is valid only during the call. */
  received(connection: Connection, chunk: Uint8Array): void;
  /** Reports a half-close. The script closes the connection after it has handled the remaining input. */
  ended(connection: Connection): void;
  /** Frames a payload with `protocol_encode`. Returns null if the script fails, and `skipped` if it returns nothing. */
  encode(connection: Connection, data: Uint8Array): Uint8Array | 'skipped' | null;
  closed(connection: Connection, error: string | null): void;
}
