/**
 * The interface between a replication protocol and `Leader` and `ReadHandler`. `MemoryGroup` implements it for channels in memory, and
 * `Term` (durable/term.ts) for durable channels.
 */

import type { StoredEntry } from '../../frames/history.js';
import type { AnyChannelLog, RemovalCause, RetentionRule } from '../log/channel-log.js';
import type { DedupKey } from '../log/entry-log.js';
import type { LeaderState } from '../log/leader-state.js';
import type { Leader } from './leader.js';
import type { PageLoader } from './page-loader.js';

export interface ChannelLogs {
  /** Returns the log, and creates an empty one if necessary. `release` removes such a log if it is unused. */
  get(name: string): AnyChannelLog;
  release(channelLog: AnyChannelLog): void;
  applyRule(channelLog: AnyChannelLog, rule: RetentionRule): void;
  /** Appends an entry and returns its offset. */
  append(channelLog: AnyChannelLog, entry: StoredEntry): number;
  /** Applies the size and TTL limits. */
  trim(channelLog: AnyChannelLog): void;
  /** Purges the entries up to `upTo`. */
  remove(channelLog: AnyChannelLog, upTo: number, cause: RemovalCause): void;
}

export interface ChannelLeadership {
  /** Returns the leader state if this node leads the log, otherwise null. */
  leaderStateOf(channelLog: AnyChannelLog): LeaderState | null;
  /** Returns true if this node leads the log or is about to. */
  isAssigned(channelLog: AnyChannelLog): boolean;
  /** Takes over the log as soon as possible, because a request is waiting for it. */
  start(channelLog: AnyChannelLog): void;
}

export interface ChannelReplicator {
  /** Schedules the replication of new entries. `removed` does the same for a purge. */
  appended(channelLog: AnyChannelLog, leaderState: LeaderState): void;
  removed(channelLog: AnyChannelLog, leaderState: LeaderState): void;
  /** Asks the replicas whether they still accept this leader. */
  confirmLeadership(channelLog: AnyChannelLog, leaderState: LeaderState): void;
  /** Returns the last offset that all replicas have, or null if that is not known yet. */
  ackedByAll(channelLog: AnyChannelLog, leaderState: LeaderState): number | null;
}

export interface ReplicationProtocol {
  readonly isDurable: boolean;
  readonly logs: ChannelLogs;
  readonly pages: PageLoader;
  readonly leadership: ChannelLeadership;
  readonly replicator: ChannelReplicator;
  readonly leader: Leader;
  /**
   * Returns true if the channel's publishes must wait, because `log.find` cannot answer for one of them yet, or would
   * block for the disk. The protocol unparks the log when they can continue.
   */
  mustLookUp?(channelLog: AnyChannelLog, publish: DedupKey): boolean;
  /** Calls `done` when a purge can begin, or with false if this node has stopped leading the log. */
  preparePurge?(channelLog: AnyChannelLog, done: (isLeader: boolean) => void): void;
  /** If the channel is full and must not lose its oldest message, describes who needs that message. */
  blockerOf?(channelLog: AnyChannelLog, headers: string): string | undefined;
  /** Returns false if too many of the log's erasures are unfinished to accept another. */
  admitsErasure?(channelLog: AnyChannelLog): boolean;
  /** Returns true if publishes to the log may bypass its leader, because the members' history settings differ. */
  rulesDiffer(channelLog: AnyChannelLog): boolean;
}
