/** The peer frame that replicates durable channels. It travels on the data lane. See docs/internals/durability.md. */

import type { Epoch, StoredEntry } from './history.js';

/** Describes a replica without its entries. */
export interface ReplicaSummary {
  readonly channel: string;
  /** The term in which the replica was last written. */
  readonly term: number;
  readonly epochHistory: readonly Epoch[];
  /** The oldest offset, or `lastOffset + 1` if there are no entries. */
  readonly firstOffset: number;
  readonly lastOffset: number;
  readonly size: number;
  readonly ttlMs: number;
  /** The time since the last write or read. */
  readonly idleMs: number;
  /** The approximate size of the entries. */
  readonly bytes: number;
  /** The number of trailing entries that the sender appended as leader but did not deliver. */
  readonly undelivered: number;
}

/** One step in the replication of a channel. Fields that the action does not use are zero or empty. */
export interface LogSegment {
  /**
   * - `append`: add `entries` at `from`, and remove the entries before `firstOffset`.
   * - `stage`: hold `entries` for the next `replace` or `fetched`.
   * - `replace`: atomically adopt this term and `epochHistory`, keep the entries from `firstOffset` up to `from`, and
   *   follow them with the staged entries and `entries`.
   * - `drop`: delete the replica. `discard` sets its entries aside first.
   * - `fetch`: request the entries from `from`. `fetched` is the response.
   */
  readonly action: 'append' | 'stage' | 'replace' | 'drop' | 'discard' | 'fetch' | 'fetched';
  readonly channel: string;
  readonly from: number;
  readonly entries: readonly StoredEntry[];
  readonly firstOffset: number;
  readonly epochHistory: readonly Epoch[];
  readonly size: number;
  readonly ttlMs: number;
  readonly idleMs: number;
}

/** The segments and reports that one node sends to another in one tick. The receiver ignores it unless `term` is its current term. */
export interface DurableBatch {
  readonly kind: 'durableBatch';
  readonly term: number;
  /** Numbers the batches that have segments, starting at 1 in each term. It is 0 in other batches. */
  readonly id: number;
  readonly segments: readonly LogSegment[];
  /** The sender has synced the receiver's batches up to this ID. */
  readonly synced: number;
  /** The sender's replicas of channels that the receiver leads. `hasReported` marks the last batch of them. */
  readonly reports: readonly ReplicaSummary[];
  readonly hasReported: boolean;
}
