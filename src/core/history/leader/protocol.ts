/**
 * The interface between a replication protocol and `Leader` and `ReadHandler`. `MemoryGroup` implements it for channels in memory, and
 * `Term` (durable/term.ts) for durable channels.
 */

import type { StoredEntry } from '../../frames/history.js';
import type { DedupKey } from '../log/entry-log.js';
import type { LeaderState } from '../log/leader-state.js';
import type { AnyStream, RemovalCause, RetentionRule } from '../log/stream.js';
import type { Leader } from './leader.js';
import type { PageLoader } from './page-loader.js';

export interface ChannelLogs {
  /** Returns the stream, and creates an empty one if necessary. `release` removes such a stream if it is unused. */
  get(name: string): AnyStream;
  release(stream: AnyStream): void;
  applyRule(stream: AnyStream, rule: RetentionRule): void;
  /** Appends an entry and returns its offset. */
  append(stream: AnyStream, entry: StoredEntry): number;
  /** Applies the size and TTL limits. */
  trim(stream: AnyStream): void;
  /** Purges the entries up to `upTo`. */
  remove(stream: AnyStream, upTo: number, cause: RemovalCause): void;
}

export interface ChannelLeadership {
  /** Returns the leader state if this node leads the stream, otherwise null. */
  leaderStateOf(stream: AnyStream): LeaderState | null;
  /** Returns true if this node leads the stream or is about to. */
  isAssigned(stream: AnyStream): boolean;
  /** Takes over the stream as soon as possible, because a request is waiting for it. */
  start(stream: AnyStream): void;
}

export interface ChannelReplicator {
  /** Schedules the replication of new entries. `removed` does the same for a purge. */
  appended(stream: AnyStream, leaderState: LeaderState): void;
  removed(stream: AnyStream, leaderState: LeaderState): void;
  /** Asks the replicas whether they still accept this leader. */
  confirmLeadership(stream: AnyStream, leaderState: LeaderState): void;
  /** Returns the last offset that all replicas have, or null if that is not known yet. */
  ackedByAll(stream: AnyStream, leaderState: LeaderState): number | null;
}

export interface ReplicationProtocol {
  readonly isDurable: boolean;
  readonly streams: ChannelLogs;
  readonly pages: PageLoader;
  readonly leadership: ChannelLeadership;
  readonly replicator: ChannelReplicator;
  readonly leader: Leader;
  /**
   * Returns true if the stream's publishes must wait, because `log.find` cannot answer for one of them yet. The protocol
   * unparks the stream when it can.
   */
  mustLookUp?(stream: AnyStream, publish: DedupKey): boolean;
  /** Returns false if the channel is full and must not lose its oldest message. */
  admits?(stream: AnyStream, headers: string): boolean;
  /** Returns false if too many of the stream's erasures are unfinished to accept another. */
  admitsErasure?(stream: AnyStream): boolean;
  /** Returns true if publishes to the stream may bypass its leader, because the members' history settings differ. */
  rulesDiffer(stream: AnyStream): boolean;
}
