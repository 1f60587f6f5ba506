/**
 * Peer frames for channel history. Policies and replica state travel on the control lane, and messages on the data
 * lane. See docs/internals/history.md.
 */

import type { MapVerdict } from '../message/map.js';
import type { DurableBatch } from './durable.js';

// ── control lane ──
/** One element of an epoch history. The epoch covers the offsets from `from` up to the start of the next epoch. */
export interface Epoch {
  /** The instance ID of the leader that created the epoch, and a counter, both in base 36. */
  readonly epoch: string;
  readonly from: number;
  /**
   * True if the epoch was written while members had different history policies. Some publishes may have bypassed the
   * leader, so its positions are not recoverable.
   */
  readonly unverified: boolean;
}
/**
 * The sender's history rules. This is the first frame of a session, and it is repeated when the rules change. A node
 * that has never used history omits it.
 */
export interface HistoryRulesFrame {
  readonly kind: 'historyRules';
  /** The rules as JSON (history/log/cluster-rules.ts). */
  readonly settings: string;
}
export interface ReplicaStateEntry {
  readonly channel: string;
  readonly epochHistory: readonly Epoch[];
  /** The newest stored offset. `firstOffset` is the oldest, or `lastOffset + 1` if the log is empty. */
  readonly lastOffset: number;
  readonly firstOffset: number;
  /** The first offset that presence hooks have not received, as far as the sender knows. 0 if there are no hooks. */
  readonly notifyOffset: number;
  /** Entries up to this offset were purged (`ChannelLog.purgedOffset`). */
  readonly purgedOffset: number;
  /** The time since the log was created on any node. */
  readonly logAgeMs: number;
  /** See `ChannelLog.droppedOrigin`. */
  readonly droppedOrigin: string;
}
/**
 * Reports the sender's logs to the node that leads those channels in the sender's view. Sent between the view
 * announcement and the sync barrier, unless a `ReportProgress` precedes the barrier.
 */
export interface ReplicaState {
  readonly kind: 'replicaState';
  readonly entries: readonly ReplicaStateEntry[];
}
/**
 * Tells a leader how far the sender's reports have come. One is sent before the sync barrier if the reports will follow
 * the barrier, and one in response to each `ReportRequest`.
 */
export interface ReportProgress {
  readonly kind: 'reportProgress';
  /** The requested channels. The sender has reported each of them or has no log for it. */
  readonly channels: readonly string[];
  /** False if all logs have been reported. */
  readonly more: boolean;
}
/** Requests the reports of these channels ahead of the others, or the next page of reports if there are no channels. */
export interface ReportRequest {
  readonly kind: 'reportRequest';
  readonly channels: readonly string[];
}

// ── data lane ──
/** Forwards a publish to the channel's leader. */
export interface Append {
  readonly kind: 'append';
  readonly id: number;
  readonly channel: string;
  /** The caller's idempotency key. If it is empty, the leader deduplicates by the sender's instance ID and `seq`. */
  readonly key: string;
  readonly binary: boolean;
  readonly data: Uint8Array;
  /**
   * `seq` numbers the sender's publishes. `after` is the `seq` of the previous unfinished publish on this channel, or 0
   * if there is none. The leader uses both to preserve order.
   */
  readonly seq: number;
  readonly after: number;
  /** The publishing node's history policy for the channel. */
  readonly size: number;
  readonly ttlMs: number;
  readonly headers: string;
  /** True if the message belongs in the channel's durable log. */
  readonly durable: boolean;
  /** If the channel is full, the leader also refuses the appends that the sender has already sent after this one. */
  readonly haltsIfFull: boolean;
}
export interface Appended {
  readonly kind: 'appended';
  readonly id: number;
  /**
   * - `accepted`: all replicas have the entry.
   * - `known`: the publish is a duplicate.
   * - `refused`: the sender should retry.
   * - `conflict`: the channel ends at `epoch` and `offset`, which is not where the publish's condition requires.
   * - `full`: the entry would push out a message that a consumer has not acknowledged.
   * - `unknown_position`: the publish would erase `epoch` and `offset`, where the channel has had no message.
   * - A `MapVerdict`: the write did not change the map, which ends at `epoch` and `offset`.
   */
  readonly outcome: 'accepted' | 'known' | 'refused' | 'conflict' | 'full' | 'unknown_position' | MapVerdict;
  readonly epoch: string;
  readonly offset: number;
  readonly success: number;
  readonly fail: number;
  readonly unconfirmed: readonly string[];
  /** With `full`, describes who needs the oldest message, such as "the consumer workers". */
  readonly blocker: string;
}
export interface StoredEntry {
  /**
   * The caller's idempotency key. If it is empty, the entry is deduplicated by `by` (the publishing node's instance ID,
   * or 0 for entries that the leader writes itself) and `seq` (that node's sequence number).
   */
  readonly key: string;
  readonly by: number;
  readonly seq: number;
  readonly binary: boolean;
  readonly data: Uint8Array;
  readonly ageMs: number;
  readonly headers: string;
}
/** Sent by the leader to append entries to a replica's log. */
export interface Replicate {
  readonly kind: 'replicate';
  /** The sequence number of this frame within the session. */
  readonly id: number;
  readonly channel: string;
  /** The leader's epoch. */
  readonly epoch: string;
  /** The offset of the first of `entries`, or the next offset if `entries` is empty. */
  readonly from: number;
  readonly entries: readonly StoredEntry[];
  /**
   * If not empty, starts a full sync: the replica adopts this epoch history and keeps its own entries only up to
   * `base`.
   */
  readonly epochHistory: readonly Epoch[];
  readonly base: number;
  readonly size: number;
  readonly ttlMs: number;
  /** The first offset that presence hooks have not received. 0 if there are no hooks. */
  readonly notifyOffset: number;
  /** Entries up to this offset were purged. */
  readonly purgedOffset: number;
  /** At the start of a full sync, the same as `ReplicaStateEntry.logAgeMs`. Otherwise 0. */
  readonly logAgeMs: number;
  /**
   * At the start of a full sync, the same as `DropReplica.seenViews`. Other frames have the next number, so they remain
   * valid for one more view.
   */
  readonly seenViews: number;
  /** At the start of a full sync, `ChannelLog.droppedOrigin`. Otherwise empty. */
  readonly droppedOrigin: string;
}
/** Tells a replica or a new leader that presence hooks have received all entries before `notifyOffset`. */
export interface NotifyOffset {
  readonly kind: 'notifyOffset';
  readonly channel: string;
  readonly epoch: string;
  readonly notifyOffset: number;
}
/** Acknowledges the `Replicate` frames numbered `first` to `last`. */
export interface ReplicateAck {
  readonly kind: 'replicateAck';
  readonly first: number;
  readonly last: number;
  /** False if the replica rejected the frames and needs a full sync. */
  readonly fits: boolean;
}
/** Sent by the leader to make a former replica delete its log. */
export interface DropReplica {
  readonly kind: 'dropReplica';
  readonly channel: string;
  /** Identifies the request, and begins with the leader's epoch. The receiver returns it unchanged. */
  readonly epoch: string;
  /** The number of the receiver's view announcements that the sender has seen in this session. */
  readonly seenViews: number;
}
export interface DropReplicaAck {
  readonly kind: 'dropReplicaAck';
  readonly channel: string;
  readonly epoch: string;
}
/** Sent by a new leader to request the log from the node that has the longest one. */
export interface FetchLog {
  readonly kind: 'fetchLog';
  readonly channel: string;
}
export interface FetchLogResponse {
  readonly kind: 'fetchLogResponse';
  readonly channel: string;
  readonly epochHistory: readonly Epoch[];
  readonly lastOffset: number;
  /** The offset of the first of `entries`. */
  readonly firstOffset: number;
  readonly entries: readonly StoredEntry[];
  readonly size: number;
  readonly ttlMs: number;
  readonly notifyOffset: number;
  readonly purgedOffset: number;
}
/** Requests a channel's entries or its latest position from the leader. */
export interface Read {
  readonly kind: 'read';
  readonly id: number;
  readonly channel: string;
  /**
   * - `after`: the entries after (`epoch`, `offset`).
   * - `head`: only the current position.
   * - `newest`: the most recent entries.
   * - `members`: the presence list, as one entry.
   * - `remove`: purges the log, up to (`epoch`, `offset`) if there is an epoch, and returns the position once all replicas
   *   have done so.
   */
  readonly what: 'after' | 'head' | 'newest' | 'members' | 'remove';
  readonly epoch: string;
  readonly offset: number;
  readonly limit: number;
  /** A successful response needs epochs only from this many offsets before its first entry. 0 requests all epochs. */
  readonly lookBack?: number;
  /** The entries of the response have no payloads, and no headers other than those of an erasure. */
  readonly withoutData?: boolean;
  /** The response ends once its entries exceed this size. 0 means the largest page. */
  readonly maxBytes: number;
  /** The requesting node's history policy for the channel. */
  readonly size: number;
  readonly ttlMs: number;
  readonly durable: boolean;
}
export interface ReadAnswer {
  readonly kind: 'readAnswer';
  readonly id: number;
  /**
   * `refused` means that the responder is not the leader and the request should be retried. The other failures say why
   * the position cannot be recovered.
   */
  readonly outcome: 'ok' | 'refused' | 'unknown_epoch' | 'future' | 'too_old' | 'rules_differ';
  readonly epochHistory: readonly Epoch[];
  /** The last committed offset. */
  readonly lastOffset: number;
  /** The offset of the first of `entries`. A large response ends before `lastOffset`. */
  readonly firstOffset: number;
  readonly entries: readonly StoredEntry[];
}
/** Sent by a new leader to announce the channel's position to the interested nodes. */
export interface StreamPosition {
  readonly kind: 'streamPosition';
  readonly channel: string;
  readonly epochHistory: readonly Epoch[];
  readonly lastOffset: number;
}

export type HistoryControlFrame = HistoryRulesFrame | ReplicaState | ReportProgress | ReportRequest;
/** The data frames that replicate channels in memory. */
export type ReplicationFrame =
  Replicate | ReplicateAck | NotifyOffset | DropReplica | DropReplicaAck | FetchLog | FetchLogResponse;
export type HistoryDataFrame = Append | Appended | Read | ReadAnswer | StreamPosition | ReplicationFrame | DurableBatch;
