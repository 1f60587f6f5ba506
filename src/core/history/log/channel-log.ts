/** This node's state for one history channel: its log and pending work. Each replication group holds its own logs. */
import type { ReplicaStateEntry } from '../../frames/history.js';
import type { Peer } from '../../peers/peer.js';
import type { DedupKey, Entry, EntryLog } from './entry-log.js';
import type { LeaderState } from './leader-state.js';
import type { EpochHistory, LogRange } from './position.js';

export interface RetentionRule {
  readonly size: number;
  readonly ttlMs: number;
}

/** Why data is removed. A store erases a requested deletion sooner, at a higher cost per channel. */
export type RemovalCause = 'request' | 'retention';

/** Merges two cursors. The later one wins, unless `one` is 0. */
export function laterNotifyOffset(one: number, other: number): number {
  return one === 0 ? 0 : Math.max(one, other);
}

/** The part of the hash ring (peers/ring.ts) that logs use. */
export interface ReplicaPlacement {
  replicas(channel: string): readonly string[];
}

/** The part of a log that a leader needs at once. The entries themselves come through a `LogReader`. */
export interface LogIndex {
  /** The offset of the oldest entry, or undefined if the log is empty. */
  readonly first: number | undefined;
  readonly length: number;
  /** The approximate size of the entries. */
  readonly size: number;
  /** Returns the offset of the entry with that deduplication key. */
  find(dedupKey: DedupKey): number | undefined;
  /** Returns the highest sequence number of each process that published without an idempotency key. */
  lastSeqByPublisher(): Map<number, number>;
  /** Hides the entries that those up to `committed` have erased. A log that stores tombstones does not need it. */
  withoutErased?(entries: readonly Entry[], committed: number): readonly Entry[];
  /**
   * Returns all entries without their payloads. Their headers record the positions that they had before a reset renumbered
   * them (former-positions.ts). Durable logs are never renumbered, so they omit this method.
   */
  entriesWithoutData?(): readonly Entry[];
}

/** A peer's report, with the log's creation time on this node's clock. */
export interface ReportedLog extends ReplicaStateEntry {
  readonly createdAt: number;
}

/** A log of either replication group. */
export type AnyChannelLog = ChannelLog<LogIndex>;

export class ChannelLog<Log extends LogIndex = EntryLog> implements LogRange {
  /** Empty if this node has no history of the channel. */
  epochHistory: EpochHistory = [];
  /** 0 before the first entry. */
  lastOffset = 0;
  /** The channel's policy, taken from this node's settings or from the latest publish or read. */
  maxEntries = 1000;
  ttlMs = 3_600_000;
  /** The cursor of an internal log: the first offset that its consumer has not processed, or 0 if it needs none. */
  notifyOffset = 0;
  /** The last purged offset, or 0. Entries up to it must not reappear through replication. */
  purgedOffset = 0;
  /** When a log in memory was created on any node, on this node's clock. A reset does not change it. */
  createdAt = 0;
  /** For a log in memory, the epoch of offset 1. Empty if `epochHistory` still has that epoch, or if it is unknown. */
  droppedOrigin = '';
  /**
   * `touchedAt` is the time of the last write or read. `latestAt` is when the log last moved to the end of the
   * eviction order. Both are in milliseconds.
   */
  touchedAt = 0;
  latestAt = 0;
  /** Caches the leader's node ID and the ring from which it was computed (memory/replica.ts). */
  ring: ReplicaPlacement | null = null;
  leaderId: string | undefined = undefined;
  /** Set while this node leads the log (leader/leader.ts). */
  leaderState: LeaderState | null = null;
  /** The digest of the view in which this node last checked whether it leads the log. */
  checkedViewDigest = '';
  /** The logs that peers have reported since their last view announcement. */
  replicaReports: Map<Peer, ReportedLog> | null = null;
  /** The requests that wait for the leader to be ready, or null. */
  waitingForLeader: { retry(): void; refuse(): void }[] | null = null;
  /** The number of reads in progress (leader/page-loader.ts). They refer to this object, so it must not be packed. */
  pins = 0;

  constructor(
    readonly name: string,
    readonly log: Log,
    /** True if the log belongs to a `LogConsumer` (history/ports.ts). */
    readonly isInternal = false,
  ) {}

  /** True if a request is waiting for the log. An active log is transferred before the others. */
  get isActive(): boolean {
    const { leaderState, waitingForLeader } = this;
    if (waitingForLeader !== null) return true;
    return leaderState !== null && leaderState.uncommitted.length + leaderState.pendingPurges.length > 0;
  }

  /** The offset of the oldest entry, or the next offset if the log is empty. */
  get firstOffset(): number {
    return this.log.first ?? this.lastOffset + 1;
  }
}
