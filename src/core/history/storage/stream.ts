/** What a node knows of one channel with history: its copy, and what is under way on it. All of a node's are storage/stream-store.ts. */
import type { ReplicaStateEntry } from '../../frames/history.js';
import type { Peer } from '../../peers/peer.js';
import { channelOfPresenceStream } from '../../presence-stream-name.js';
import type { EpochHistory, LogRange } from '../position.js';
import type { LeaderState } from '../replication/leader-state.js';
import type { EntryLog } from './log.js';

/** How far the world outside was told, as two copies of a stream know it: what one of them was told of has happened. */
export function laterDue(one: number, other: number): number {
  return one === 0 ? 0 : Math.max(one, other);
}

/** What a stream asks of a view's ring (peers/ring.ts). */
export interface ReplicaPlacement {
  replicas(channel: string): readonly string[];
}

export class Stream implements LogRange {
  /** Empty: nothing is known of its past. */
  epochHistory: EpochHistory = [];
  /** Last offset; 0 before the first. */
  lastOffset = 0;
  /** The channel's rule: this node's, or that of who publishes and asks. */
  maxEntries = 1000;
  ttlMs = 3_600_000;
  /** First offset that the world outside was not told of (presence/notifier.ts); 0: it is told of nothing. */
  notifyOffset = 0;
  /** Last offset that somebody had removed; 0: none. No copy may keep what is up to there, however it comes back. */
  purgedOffset = 0;
  /** When it was last written or asked for, and when it last became the latest of all, ms. */
  touchedAt = 0;
  latestAt = 0;
  /** Its sequencer by that ring, when somebody last asked who may write here (replication/replica.ts). */
  ring: ReplicaPlacement | null = null;
  sequencer: string | undefined = undefined;
  /** This node is its sequencer, and at work (replication/leader.ts). */
  lead: LeaderState | null = null;
  /** Digest of the view in which this node last looked whether it is. */
  checkedViewDigest = '';
  /** Copies of others, as they told since their last announcement. */
  replicaReports: Map<Peer, ReplicaStateEntry> | null = null;
  /** What waits for a lead; null: nothing. */
  waitingForLeader: (() => void)[] | null = null;
  /** It tells the presence of a channel. Only its sequencer writes there, so that different rules are no harm to its past. */
  readonly hidden: boolean;

  constructor(
    readonly name: string,
    readonly log: EntryLog,
  ) {
    this.hidden = channelOfPresenceStream(name) !== null;
  }

  /** Offset of the oldest entry, or of the next one. */
  get firstOffset(): number {
    return this.log.first ?? this.lastOffset + 1;
  }
}
