/** The leader's state for one durable channel. */

import type { Attachment } from '../../../frames/durable.js';
import { LeaderState } from '../../log/leader-state.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import type { Ranges } from '../model/ranges.js';
import type { Inheritance } from '../model/segment.js';

export class DurableLeaderState extends LeaderState {
  /**
   * True while the replicas are unchanged from an earlier term. The channel can be read, but its first change must
   * start an epoch.
   */
  needsEpoch = false;
  /** What each replica has yet to be sent to adopt this log, by node ID. It goes with the next changes. */
  replacements: Map<string, Inheritance> | null = null;
  /** The last offset that was sent to the replicas. */
  sentLast: number;
  /** The last offset that all replicas have synced, or null until they have the inherited log. */
  syncedLast: number | null = null;
  /** The number of sent changes that not all replicas have synced. */
  unsynced = 0;
  /** The changed attachments that have yet to be sent, and the callbacks that wait for the next changes to be synced. */
  attachments: Map<string, Attachment> | null = null;
  callbacks: ((isSynced: boolean) => void)[] | null = null;
  /** The number of purges that were requested, and how many of them all replicas have synced. */
  purgesRequested = 0;
  purgesSynced = 0;
  /** The progress of a request to confirm this leader. */
  confirmation: 'none' | 'requested' | 'sent' = 'none';
  /** The inherited offsets that each node holds, while any replica lacks some (backfill.ts). */
  sources: ReadonlyMap<string, Ranges> | null = null;
  /** The number of targets that were erased while `sources` was set. A replica with holes may have to keep all of them. */
  erasedDuringCopy = 0;
  /** True while publishes wait for duplicate-finder.ts or expiry.ts is searching for expired entries. */
  isLookingUp = false;
  isExpiring = false;
  /** The offset that was committed at the time `markedAt`. It tells expiry.ts the age of entries without a read. */
  markedOffset = 0;
  markedAt = Number.NEGATIVE_INFINITY;
  /** The last append that removed the entry which it displaced (expiry.ts). Any inherited append may have done so. */
  displacedBy: number;
  /** Called after new entries were committed. */
  onCommit: (() => void) | null = null;

  constructor(epoch: string, begin: number, replicaIds: readonly string[]) {
    super(epoch, begin);
    this.sentLast = begin;
    this.displacedBy = begin;
    this.replicaIds = replicaIds;
  }

  /** One replica may be as outdated as this leader, so all of them must confirm. */
  override get isConfirming(): boolean {
    return this.confirmation !== 'none';
  }
  override get isDisplacing(): boolean {
    return this.committed < this.displacedBy;
  }
  /** Even a purge that removes nothing waits for the replicas, because a newer leader may have appended entries. */
  override isPurgedByAll(): boolean {
    return this.purgesSynced === this.purgesRequested;
  }
  override isIdle(): boolean {
    return this.ready && !this.isDirty && this.unsynced + this.uncommitted.length + this.pendingPurges.length === 0;
  }
}

export const stateOf = ({ leaderState }: ChannelReplica): DurableLeaderState | null =>
  leaderState as DurableLeaderState | null;
