/** The frames of channels with history, as core/frames/index.ts has all others: who keeps what, on the control lane, and the messages, on the data lane. */

// ── history (docs/history.md): who keeps what, on the control lane ──
/** One epoch of a lineage: it wrote the offsets from `from` on, up to where the next one begins. */
export interface Epoch {
  /** The boot of its author and a counter, both in base 36. */
  readonly epoch: string;
  readonly from: number;
  /** Written while members had different rules, so that others may have published past it: its positions are not recoverable. */
  readonly unverified: boolean;
}
/** "These are the rules of history that I have", the first frame of a session; a node without rules sends none. */
export interface HistoryRulesFrame {
  readonly kind: 'historyRules';
  readonly hash: string;
}
export interface ReplicaStateEntry {
  readonly channel: string;
  readonly epochHistory: readonly Epoch[];
  /** Last offset, and the oldest that is still there (top + 1 when none is). */
  readonly lastOffset: number;
  readonly firstOffset: number;
  /** First offset that the world outside was not told of, as far as the sender knows; 0: it is told of nothing. */
  readonly notifyOffset: number;
  /** Last offset that was removed (Stream.removed). */
  readonly purgedOffset: number;
}
/** To the sequencer in the sender's view, between ANN and SYNC: the copies that the sender holds. */
export interface ReplicaState {
  readonly kind: 'replicaState';
  readonly entries: readonly ReplicaStateEntry[];
}

// ── history, on the data lane ──
/** A publish on its way to the channel's sequencer. */
export interface Append {
  readonly kind: 'append';
  readonly id: number;
  readonly channel: string;
  /** Idempotency key of the caller; empty: there is none, and the sender's number stands for it. */
  readonly key: string;
  readonly binary: boolean;
  readonly data: Uint8Array;
  /** Number of this publish among those of its node, and of the one before it on this channel while that has no answer, else 0: they keep their order. */
  readonly seq: number;
  readonly after: number;
  /** The rule that the publishing node has for the channel. */
  readonly size: number;
  readonly ttlMs: number;
  readonly headers: string;
}
export interface Appended {
  readonly kind: 'appended';
  readonly id: number;
  /** accepted: all keepers have it; known: its key was there already; refused: nothing happened, try again. */
  readonly outcome: 'accepted' | 'known' | 'refused';
  readonly epoch: string;
  readonly offset: number;
  readonly success: number;
  readonly fail: number;
  readonly unconfirmed: readonly string[];
}
export interface StoredEntry {
  /** Who published it: the caller's key, or else the boot of the publishing node (0: its sequencer) and that node's number. */
  readonly key: string;
  readonly by: number;
  readonly seq: number;
  readonly binary: boolean;
  readonly data: Uint8Array;
  readonly ageMs: number;
  readonly headers: string;
}
/** From the sequencer to another keeper: keep these, behind what you have. */
export interface Replicate {
  readonly kind: 'replicate';
  /** Number of this frame among those of the session. */
  readonly id: number;
  readonly channel: string;
  /** The sequencer's epoch. */
  readonly epoch: string;
  /** Offset of the first of `entries`; without any, of the next one. */
  readonly from: number;
  readonly entries: readonly StoredEntry[];
  /** Not empty: the copy becomes this one, and of its own entries it keeps those up to `base`. */
  readonly epochHistory: readonly Epoch[];
  readonly base: number;
  readonly size: number;
  readonly ttlMs: number;
  /** First offset that the world outside was not told of; 0: it is told of nothing. */
  readonly notifyOffset: number;
  /** Nothing up to that offset is kept any more. */
  readonly purgedOffset: number;
}
/** From the sequencer to another keeper: the world outside was told of all before that offset. */
export interface NotifyOffset {
  readonly kind: 'notifyOffset';
  readonly channel: string;
  readonly epoch: string;
  readonly notifyOffset: number;
}
/** The answer to the Store frames with these numbers. */
export interface ReplicateAck {
  readonly kind: 'replicateAck';
  readonly first: number;
  readonly last: number;
  /** False: it did not fit what is there; send all of it. */
  readonly fits: boolean;
}
/** From the sequencer to a node that is no keeper: forget the copy. */
export interface DropReplica {
  readonly kind: 'dropReplica';
  readonly channel: string;
  readonly epoch: string;
}
export interface DropReplicaAck {
  readonly kind: 'dropReplicaAck';
  readonly channel: string;
  readonly epoch: string;
}
/** From a new sequencer to who holds the longest copy: send it. */
export interface FetchLog {
  readonly kind: 'fetchLog';
  readonly channel: string;
}
export interface FetchLogResponse {
  readonly kind: 'fetchLogResponse';
  readonly channel: string;
  readonly epochHistory: readonly Epoch[];
  readonly lastOffset: number;
  /** Offset of the first entry. */
  readonly firstOffset: number;
  readonly entries: readonly StoredEntry[];
  readonly size: number;
  readonly ttlMs: number;
  readonly notifyOffset: number;
  readonly purgedOffset: number;
}
/** "What came after this position?", to the sequencer. */
export interface Read {
  readonly kind: 'read';
  readonly id: number;
  readonly channel: string;
  /**
   * after: what came after (epoch, offset); head: nothing but the position; newest: the last ones; members: who is there, as
   * one entry; remove: head, once all keepers have removed what there is.
   */
  readonly what: 'after' | 'head' | 'newest' | 'members' | 'remove';
  readonly epoch: string;
  readonly offset: number;
  readonly limit: number;
  /** The rule that the asking node has for the channel. */
  readonly size: number;
  readonly ttlMs: number;
}
export interface ReadAnswer {
  readonly kind: 'readAnswer';
  readonly id: number;
  /** ok: here it is; refused: the answering node is not the sequencer, ask again; the others say why there is nothing after that position. */
  readonly outcome: 'ok' | 'refused' | 'unknown_epoch' | 'future' | 'too_old' | 'rules_differ';
  readonly epochHistory: readonly Epoch[];
  /** Last offset that all keepers have. */
  readonly lastOffset: number;
  /** Offset of the first entry; the answer may end before `lastOffset` when it would be too long. */
  readonly firstOffset: number;
  readonly entries: readonly StoredEntry[];
}
/** From a new sequencer to interested nodes: where the channel stands. */
export interface StreamPosition {
  readonly kind: 'streamPosition';
  readonly channel: string;
  readonly epochHistory: readonly Epoch[];
  readonly lastOffset: number;
}

export type HistoryDataFrame =
  | Append
  | Appended
  | Replicate
  | ReplicateAck
  | NotifyOffset
  | DropReplica
  | DropReplicaAck
  | FetchLog
  | FetchLogResponse
  | Read
  | ReadAnswer
  | StreamPosition;
