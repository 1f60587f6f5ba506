/**
 * The port through which durable history reaches a disk. A store is a set of immutable records, each with a unique,
 * increasing ID. The core changes a record by removing it and adding a new one in the same batch.
 */

import type { Epoch } from '../../frames/history.js';
import type { RosterLog } from './roster.js';

/** The identity of a data directory and the rosters that it has accepted. A store has at most one such record. */
export interface NodeRecord {
  readonly kind: 'node';
  /** The node that last used the directory. It is informational, because rosters identify a node by its disk ID. */
  readonly nodeId: string;
  /** A random ID that is created with the store (rule D6). */
  readonly diskId: string;
  /** True if the store replaces a damaged one and has not joined a cluster since. It must not start a new cluster. */
  readonly replacesDamaged: boolean;
  /** Null until the node accepts its first roster. */
  readonly rosters: RosterLog | null;
}

/** The metadata of one channel's replica. */
export interface StreamRecord {
  readonly kind: 'stream';
  readonly channel: string;
  /** The number of the roster under which the replica was last written (rule D4). */
  readonly term: number;
  readonly epochHistory: readonly Epoch[];
  /** The last offset when the record was written. Entry records with higher offsets take precedence. */
  readonly lastOffset: number;
  readonly size: number;
  readonly ttlMs: number;
  /** The time of the last write or read when the record was written, in milliseconds since the Unix epoch. */
  readonly time: number;
}

/** One message. Within a channel, record IDs increase with offsets, and offsets are contiguous. */
export interface EntryRecord {
  readonly kind: 'entry';
  readonly channel: string;
  readonly offset: number;
  /** The idempotency key. If it is empty, `by` and `seq` identify the publish. */
  readonly key: string;
  readonly by: number;
  readonly seq: number;
  readonly binary: boolean;
  readonly data: Uint8Array;
  readonly headers: string;
  /** The append time, in milliseconds since the Unix epoch. */
  readonly time: number;
}

export type StoreRecord = NodeRecord | StreamRecord | EntryRecord;

export interface IdentifiedRecord {
  /** A positive safe integer, higher than the IDs of all records in the store when this one was added. */
  readonly id: number;
  readonly record: StoreRecord;
}

export interface StoreBatch {
  /** The records to add, in ascending order of ID. */
  readonly added: readonly IdentifiedRecord[];
  /** The IDs of the records to remove. Each is in the store or in `added`, and is removed only once. */
  readonly removed: readonly number[];
  /** Messages that the cluster discards after `lumesh storage forget`. The store saves them for the operator first. */
  readonly setAside: readonly EntryRecord[];
}

export interface StoreContents {
  /** True if there are no records because a damaged store was moved aside, in this start or an earlier one. */
  readonly wasDamaged: boolean;
  /** The verified records in ascending order of ID. They can be iterated once. */
  readonly records: Iterable<IdentifiedRecord>;
}

export interface Store {
  /** Returns what the store held when it was opened. All of it is on disk. The core calls this method once. */
  load(): StoreContents;
  /**
   * Writes the batch atomically and calls `synced` asynchronously once it is on disk. The core has one batch in flight at
   * a time. If the write fails, `synced` is never called and the process must exit, because a sync cannot be retried.
   */
  write(batch: StoreBatch, synced: () => void): void;
  /** True while the disk is nearly full. Writes still succeed, but the cluster refuses new durable publishes. */
  readonly isNearlyFull: boolean;
  /** Returns the wall-clock time in milliseconds since the Unix epoch. Unlike `Clock.now`, it can jump. */
  wallTime(): number;
}
