/**
 * The interface between a replication protocol and `Leader` and `ReadHandler`. `MemoryGroup` implements it for channels in memory, and
 * `Term` (durable/term.ts) for durable channels.
 */

import type { StoredEntry } from '../../frames/history.js';
import type { LeaderState } from '../log/leader-state.js';
import type { Stream, StreamRule } from '../log/stream.js';
import type { Leader } from './leader.js';
import type { PageLoader } from './page-loader.js';

export interface StreamLogs {
  /** Returns the stream, and creates an empty one if necessary. `release` removes such a stream if it is unused. */
  get(name: string): Stream;
  release(stream: Stream): void;
  applyRule(stream: Stream, rule: StreamRule): void;
  /** Appends an entry and returns its offset. */
  append(stream: Stream, entry: StoredEntry): number;
  /** Applies the size and TTL limits. */
  trim(stream: Stream): void;
  /** Purges the entries up to `upTo`. */
  remove(stream: Stream, upTo: number): void;
}

export interface StreamLeadership {
  /** Returns the leader state if this node leads the stream, otherwise null. */
  leaderStateOf(stream: Stream): LeaderState | null;
  /** Returns true if this node leads the stream or is about to. */
  isAssigned(stream: Stream): boolean;
  /** Takes over the stream as soon as possible, because a request is waiting for it. */
  start(stream: Stream): void;
}

export interface StreamReplicator {
  /** Schedules the replication of new entries. `removed` does the same for a purge. */
  appended(stream: Stream, leaderState: LeaderState): void;
  removed(stream: Stream, leaderState: LeaderState): void;
  /** Asks the replicas whether they still accept this leader. */
  confirmLeadership(stream: Stream, leaderState: LeaderState): void;
  /** Returns the last offset that all replicas have, or null if that is not known yet. */
  ackedByAll(stream: Stream, leaderState: LeaderState): number | null;
}

export interface ReplicationProtocol {
  readonly isDurable: boolean;
  readonly streams: StreamLogs;
  readonly pages: PageLoader;
  readonly leadership: StreamLeadership;
  readonly replicator: StreamReplicator;
  readonly leader: Leader;
  /** Returns true if publishes to the stream may bypass its leader, because the members' history settings differ. */
  rulesDiffer(stream: Stream): boolean;
}
