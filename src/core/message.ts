/** What a publish carries, from the edge it entered by to the subscriber that gets it. */

/** A payload under way on a channel. `data` belongs to the message: whoever builds one copies bytes that are only lent. */
export interface Message {
  readonly channel: string;
  readonly data: Uint8Array;
  /** True for a binary WebSocket frame, false for text (the bytes are UTF-8 then, as the publisher promised). */
  readonly binary: boolean;
  /** Where it stands on a channel with history; on others there is none. */
  readonly position?: Position;
  /** What edges tell each other beside the payload; nobody in between looks at it. Missing or empty: nothing, as for nearly all messages. */
  readonly headers?: string;
}

/** What counts where the bytes of messages are bounded. */
export function bytesOf({ data, headers }: Pick<Message, 'data' | 'headers'>): number {
  return headers ? data.length + headers.length : data.length;
}

/** A place on a channel with history (docs/history.md): everything up to that offset. */
export interface Position {
  /** The sequencer's process and a counter; empty for a place that is told from the beginning or the end of the channel. */
  readonly epoch: string;
  /** From 1 on for messages; 0: before the first; below 0, without an epoch: so many of those that are kept before the end. */
  readonly offset: number;
}

/** From where on somebody wants a channel's messages. */
export interface Since extends Position {
  /**
   * The epoch is one of the same history, perhaps not the one that wrote the offset: for clients that keep one epoch while offsets go
   * on. Two sides of a partition that both wrote cannot be told apart by it.
   */
  readonly anyEpoch?: boolean;
}

/** The result of a publish over the mesh (docs/routing.md rule 13). */
export interface PublishResult {
  /** Subscribers that got it; exact when `unconfirmed` is empty, else a lower bound. */
  readonly success: number;
  /** Subscribers that could not get it; an unconfirmed node adds its last known subscriber count, at least 1. */
  readonly fail: number;
  /** Ids of the interested nodes that did not confirm in time. Empty: the counts are complete. */
  readonly unconfirmed: readonly string[];
  /** On a channel with history: where it stands. Missing when it is not known to be kept; then `problem` says so. */
  readonly position?: Position;
  /** On a channel with history: why it is not known to be kept. It may still come; to publish it again with the same key is safe. */
  readonly problem?: string;
  /** On a channel with history: a message with that key was there already, at `position`; this one was not delivered. */
  readonly known?: boolean;
}

/** How to subscribe. */
export interface SubscribeOptions {
  /** Where the mesh does not answer in time, a subscription without its promise is better than none. */
  readonly allowDegraded?: boolean;
  /** On a channel with history: everything after that position comes as well, first (`SubscribeOutcome.history`). */
  readonly since?: Since;
}

/** How a client's connection subscribes. */
export interface ClientSubscribeOptions {
  /** On a channel with history: what came after it is given to the connection first, before `done` is called. */
  readonly since?: Position;
  /** It gets messages as the script's `on_publish` makes them, with their positions. */
  readonly positions?: boolean;
}

/** One step of a publish whose way is written down. */
export interface TraceStep {
  /** Since the publish began. */
  readonly ms: number;
  /** `asked` an owner who is interested, which `answered`; `sent` to a node, which has `delivered`, or was `silent`. */
  readonly what: 'asked' | 'answered' | 'sent' | 'delivered' | 'silent';
  /** Null: whichever owner it was. */
  readonly node: string | null;
  /** Of `delivered`. */
  readonly success: number;
  readonly fail: number;
}

/** And how to publish. */
export interface PublishOptions {
  /** On a channel with history: a second publish with the same key, while the first is kept, is answered with its position and not delivered. */
  readonly key?: string;
  /** Of the message. */
  readonly headers?: string;
  /** On a channel with history: whoever is there gets it, and it is not kept. */
  readonly skipHistory?: boolean;
  /**
   * Also sends the message to nodes with no known subscriber, so that it reaches subscriptions that are not confirmed yet. Deliveries
   * on those nodes are neither awaited nor counted. Channels with history are not affected.
   */
  readonly allNodes?: boolean;
  /** Its way is written down here; not on a channel with history, where it is the sequencer's. */
  readonly steps?: TraceStep[];
}

/** How a subscribe ended (docs/routing.md rule 5). `limit`: of the subscriber; `node_limit`: of the whole node. */
export type SubscribeOutcome =
  | { readonly ok: true; readonly degraded: boolean; readonly history?: RecoveryResult }
  | {
      readonly ok: false;
      readonly reason: 'timeout' | 'not_ready' | 'leaving' | 'limit' | 'pattern_limit' | 'node_limit' | 'closed';
    };

/** How a subscription to a channel with history begins. */
export interface RecoveryResult {
  /** Live messages begin after it. Null: not known, because no sequencer answered in time. */
  readonly position: Position | null;
  /** Every message since the asked position is in `replay` or comes live, once, in order. Null: no position was asked for. */
  readonly recovered: boolean | null;
  /** Why it is not recovered. */
  readonly reason: RecoveryFailure | null;
  /** To be handed to the subscriber before the call that brings this ends; live messages come after them. */
  readonly replay: readonly Message[];
  /** The number of missed messages that were passed to `ReplaySubscriber.replay` before `replay`. Absent if there were none. */
  readonly streamed?: number;
  /**
   * `replay` is only the first page, and the subscriber is not subscribed. The caller must subscribe again from `position`. Set only
   * for a subscriber with `acceptsPartialReplay`.
   */
  readonly partial?: boolean;
}

/**
 * Why a subscriber did not get everything since its position: `no_history`: the channel has none; `unknown_epoch`: the position is of
 * another channel, or the past cannot be proved; `future`: it is after the last message; `too_old`: entries since then are gone;
 * `rules_differ`: members have different rules of history; `held_too_much`: the subscriber stopped reading its replay; `unavailable`: no
 * sequencer answered in time; `subscribed`: the subscriber was on the channel already.
 */
export type RecoveryFailure =
  | 'no_history'
  | 'unknown_epoch'
  | 'future'
  | 'too_old'
  | 'rules_differ'
  | 'held_too_much'
  | 'unavailable'
  | 'subscribed';

/** Why a channel's history did not answer. */
export type NotAnswered = 'no_history' | 'not_ready' | 'unavailable';

/** What a channel's history answered. */
export type HistoryOutcome =
  | {
      readonly ok: true;
      /** The newest position. */
      readonly position: Position;
      /** False with a reason: what was asked for since a position is not all there, and `messages` is empty. */
      readonly recovered: boolean;
      readonly reason: RecoveryFailure | null;
      /** Oldest first, or newest first where it was asked for. */
      readonly messages: readonly Message[];
    }
  | { readonly ok: false; readonly reason: NotAnswered };

/** Who is on a channel. */
export type PresenceOutcome =
  | {
      readonly ok: true;
      /** Where the hidden stream stood then: what is heard there after it is what has changed since. */
      readonly position: Position;
      /** Clients, and different users among them; all without a user count as one. */
      readonly clients: number;
      readonly users: number;
      readonly members: readonly { readonly client: string; readonly user: string; readonly info: string }[];
      /** `members` are all of them. */
      readonly complete: boolean;
    }
  | { readonly ok: false; readonly reason: 'no_presence' | 'not_ready' | 'unavailable' };

/** What one request to another node's connection or to a node came back with. */
export type RpcOutcome =
  | { readonly ok: true; readonly body: Uint8Array }
  | {
      readonly ok: false;
      readonly reason: 'no_such_node' | 'unreachable' | 'timeout' | 'queue_full' | 'refused';
      readonly text: string;
    };

/** How a send to one connection, or a call on one, ended. */
export type CallOutcome =
  | { readonly ok: true }
  | {
      readonly ok: false;
      /** `no_connection`: gone or never there; `unreachable`: its node did not answer; `refused`: it said no. */
      readonly reason: 'no_connection' | 'unreachable' | 'refused' | 'invalid';
      readonly text: string;
    };
