/** The peer frame that replicates durable channels. It travels on the data lane. See docs/internals/durability.md. */

import type { Epoch, StoredEntry } from './history.js';

/** A range of offsets. Both ends are included. */
export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

/** The latest entry that one process published without an idempotency key. */
export interface Publisher {
  readonly by: number;
  readonly seq: number;
  readonly offset: number;
}

/** A small named value that is replicated with a channel. */
export interface Attachment {
  readonly name: string;
  readonly value: Uint8Array;
  readonly isRemoved: boolean;
}

/**
 * Identifies the latest requested deletions in a channel, which must leave the disks sooner than expired data. Each mark is
 * 0 if there has been none.
 */
export interface DeletionMarks {
  /** The offset after the last purged entry. */
  readonly purgedBefore: number;
  /** The revision in which an attachment was last deleted. */
  readonly detachedRevision: number;
  /** No entry after this offset erases other entries. */
  readonly lastErasure: number;
}

/** Describes a replica without its entries. */
export interface ReplicaSummary extends DeletionMarks {
  readonly channel: string;
  /** The effective term (rule D4). In an answer, it is 0 if the sender has no replica. */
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
  /** The fields of the stored head (history/durable/model/store.ts), and the age of the last entry. */
  readonly writtenTerm: number;
  readonly committed: number;
  readonly revision: number;
  readonly holes: readonly OffsetRange[];
  readonly publishers: readonly Publisher[];
  readonly lastAgeMs: number;
}

/** Stands for the sender's reports after its previous digest. A `hash` of 0 says that they have been sent in full. */
export interface ReportDigest {
  readonly upTo: string;
  readonly hash: number;
}

/**
 * The frame of one segment (history/durable/model/segment.ts). Fields that the action does not use are zero or empty.
 * segment-frames.ts has the meaning of the fields for each action.
 */
export interface LogSegment extends DeletionMarks {
  /** `stage` carries entries for the next segment. No node sends `fetch` or `fetched`. */
  readonly action:
    | 'append'
    | 'stage'
    | 'replace'
    | 'drop'
    | 'discard'
    | 'fetch'
    | 'fetched'
    | 'read'
    | 'findKey'
    | 'page'
    | 'fill'
    | 'setAside';
  readonly channel: string;
  readonly from: number;
  readonly entries: readonly StoredEntry[];
  readonly firstOffset: number;
  readonly epochHistory: readonly Epoch[];
  readonly size: number;
  readonly ttlMs: number;
  readonly idleMs: number;
  readonly to: number;
  readonly committed: number;
  readonly expectedLast: number;
  readonly lastAgeMs: number;
  readonly publishers: readonly Publisher[];
  readonly revision: number;
  readonly attachments: readonly Attachment[];
  readonly requestId: number;
  readonly key: string;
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
  /** The sender has reported all channels up to this name. It is empty if that point has not advanced. */
  readonly reportedUpTo: string;
  /** The sender has processed the receiver's reports up to this channel name, so the receiver can send more. */
  readonly reviewedUpTo: string;
  /** Channels whose reports the sender needs at once, and the reports that the receiver asked for. */
  readonly queries: readonly string[];
  readonly answers: readonly ReplicaSummary[];
  /**
   * `digests` are sent in place of ranges of reports. `wanted` requests the full reports behind some of the receiver's
   * digests, each identified by its `upTo`.
   */
  readonly digests: readonly ReportDigest[];
  readonly wanted: readonly string[];
}
