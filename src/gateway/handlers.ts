/** What the client servers ask of others: of the scripts, and of adapters. What they offer is core/connection.ts; node/ connects the two. */
import type { Connection, ContextStore, FramedConnection, HandshakeRequest } from '../core/connection.js';
import type { ClientSubscribeOptions, Message, SubscribeOutcome } from '../core/message.js';
import type { CloseReason } from './close-reasons.js';

/** What some subscribers get in the place of a message. */
export interface MessageEncoder {
  /** Unique on its server, without white space. */
  readonly name: string;
  /** The same object for the same message, so that it is made once for all of them; null where it could not be made, which is counted. */
  published(message: Message): Message | null;
}

/**
 * How a protocol above WebSocket words what does not come from its own adapter: messages of channels, messages to one client, and ends.
 * One for each format on the wire, shared by all connections that have it.
 */
export interface Codec extends MessageEncoder {
  /** What was sent to one client. */
  sent(data: Uint8Array, binary: boolean): { readonly data: Uint8Array; readonly binary: boolean };
  /** The protocol's own code and reason for an end. */
  ending(ending: CloseReason): CloseReason;
}

/** The same for clients that hear by an HTTP answer: frames part themselves. */
export interface StreamIdiom extends Codec {
  readonly contentType: string;
  /** A frame that says nothing. */
  readonly filler: Uint8Array;
  /** The last frame, which tells how it ended. */
  farewell(ending: CloseReason): Uint8Array;
}

/** Subscribes a connection; what it missed has been given to it when `done` is called. */
export type Subscribe = (
  connection: Connection,
  channel: string,
  done: (outcome: SubscribeOutcome) => void,
  wish?: ClientSubscribeOptions,
) => void;

export type HandshakeVerdict =
  /**
   * `protocol` is the subprotocol chosen, one of those that the client offered; without it none is named. `idiom`: of an adapter's
   * clients; `first`: what such a client said with its request's URL, handled as its first message.
   */
  | { readonly accept: true; readonly protocol?: string; readonly idiom?: Codec; readonly first?: Uint8Array }
  /** `drop`: counted as, where it was not the script that refused. */
  | { readonly accept: false; readonly status: number; readonly body: string; readonly drop?: string };

/** What every server asks of its script. */
export interface ServerScript extends ContextStore {
  /** What subscribers that asked for it get in the place of a message; null when the script failed or gave nothing. */
  publication(message: Message): Message | null;
}

/** An HTTP endpoint on a WebSocket listener's port. The listener applies its origin and header limits first. */
export interface HttpRoute {
  /** A path that ends in `/*` matches every path with that prefix. */
  readonly path: string;
  /** In lower case. Other methods are answered with 405. */
  readonly methods: readonly string[];
  /** A larger body is answered with 413. The default is the listener's `maxPayloadBytes`. */
  readonly maxBodyBytes?: number;
  /** Must call `respond` once, which may be after the client has disconnected. */
  serve(request: HandshakeRequest, body: Uint8Array, respond: (status: number, json?: string) => void): void;
}

/** The plain HTTP that an adapter serves on its WebSocket port. */
export interface HttpEndpoints {
  /** Paths of streaming responses. `handshake` admits these clients and must choose a StreamIdiom. */
  readonly streams: readonly string[];
  readonly routes: readonly HttpRoute[];
}

/** What a websocket server asks of its script, or of the adapter whose clients it has. Calls never throw; an error of a script is the script's to log and count. */
export interface WebSocketHandler extends ServerScript {
  /** Returns the WebSocket paths, if they differ from the configured one. A path that ends in `/*` matches by prefix. */
  paths?(configured: string): readonly string[];
  /** Absent where there is none. */
  http?(configured: string): HttpEndpoints;
  /** Clients on that channel missed messages that cannot be had any more. */
  missed?(channel: string): void;
  /** `done` is called exactly once, perhaps before handshake returns. The connection is not open yet: sends fail until then. */
  handshake(connection: FramedConnection, request: HandshakeRequest, done: (verdict: HandshakeVerdict) => void): void;
  /** Runs after the WebSocket upgrade and before the first message, so that the adapter can send a greeting or close. */
  opened?(connection: FramedConnection): void;
  /** A client asks for server-sent events of these channels. As `handshake`; absent where there are none. */
  events?(
    connection: FramedConnection,
    request: HandshakeRequest,
    channels: readonly string[],
    done: (verdict: HandshakeVerdict) => void,
  ): void;
  /** `data` is lent for the time of the call. */
  message(connection: FramedConnection, data: Uint8Array, binary: boolean): void;
  /** After this the connection is gone; `error` is null for a clean close. */
  closed(connection: FramedConnection, error: string | null): void;
}

/** What a socket server asks of its script, which does framing and buffering. */
export interface TcpHandler extends ServerScript {
  connected(connection: Connection): void;
  /** `chunk` is lent for the time of the call. */
  received(connection: Connection, chunk: Uint8Array): void;
  /**
   * The client has finished sending and may still be reading. The script closes the connection when what came before is handled
   * and answered.
   */
  ended(connection: Connection): void;
  /** Frames one payload for this connection (`protocol_encode`); null when the script failed or returned nothing. */
  encode(connection: Connection, data: Uint8Array): Uint8Array | null;
  closed(connection: Connection, error: string | null): void;
}
