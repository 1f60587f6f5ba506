/**
 * The leader's state for one log: the progress of each replica and the uncommitted entries. The logic is in
 * leader.ts.
 */

import type { Appended, StoredEntry } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import { Fifo } from '../../util/fifo.js';

export type AppendResult = Omit<Appended, 'kind' | 'id' | 'blocker'> & { readonly blocker?: string };
export type AppendCallback = (result: AppendResult) => void;

/** An entry that not all replicas have acknowledged, with the callbacks that wait for it. */
export class UncommittedEntry {
  /**
   * Additional callbacks: retries of the same publish (`isSame`), and other publishes with the same key, which are
   * reported as duplicates.
   */
  private others: { readonly respond: AppendCallback; readonly isSame: boolean }[] | null = null;

  constructor(
    readonly offset: number,
    readonly entry: StoredEntry,
    private readonly respond: AppendCallback,
  ) {}

  get isShared(): boolean {
    return this.others !== null;
  }
  join(respond: AppendCallback, isSame: boolean): void {
    this.others ??= [];
    this.others.push({ respond, isSame });
  }

  respondToPublisher(result: AppendResult): void {
    this.respond(result);
    if (this.others !== null) for (const { respond, isSame } of this.others) if (isSame) respond(result);
  }
  respondToDuplicates(result: AppendResult): void {
    for (const { respond, isSame } of this.others ?? []) if (!isSame) respond(result);
  }
}

/** The replication progress of one replica within one session. */
export interface ReplicaProgress {
  readonly peer: Peer;
  readonly session: Session;
  /** The last offset sent to the replica. `acked` is the last offset that the replica acknowledged. */
  sent: number;
  acked: number;
  /** The purge offset that the replica has acknowledged. */
  purgedOffset: number;
  /** The ID of the frame sent to confirm leadership, or 0. Cleared when that frame or a later one is acknowledged. */
  confirmId: number;
  /** True while the entries for its full sync are being read. No other frame may be sent before them. */
  isLoading: boolean;
}

/** A request that waits until all replicas have purged the entries up to `upTo`. */
export interface PendingPurge {
  readonly upTo: number;
  /** Called with false if the request must be retried, possibly with another leader. */
  readonly done: (purged: boolean) => void;
}

/** Returns true if the replica's session is still current. Frames sent in an earlier session may have been lost. */
export function isSessionCurrent({ peer, session }: ReplicaProgress): boolean {
  return peer.session === session;
}

/**
 * Empty values shared by all logs. They are read for every message, and a separate empty object per log would
 * cause CPU cache misses.
 */
const NO_DROPS: ReadonlySet<string> = new Set();
const NO_PURGES: readonly PendingPurge[] = [];

export class LeaderState {
  /** True once all replicas have the inherited log and all former replicas have dropped theirs (rules H2 and H4). */
  ready = false;
  /** The last offset that all replicas have. */
  committed: number;
  /**
   * The other replicas in the most recently checked view. `progress` has an entry for each one whose sync has started.
   */
  replicaIds: readonly string[] = [];
  progress: readonly ReplicaProgress[] = [];
  /**
   * The last offset sent to a replica whose progress was later discarded, or 0. That replica may have declared this node
   * dead, and another leader may have committed the entries. Only logs in memory use it.
   */
  inDoubtOffset = 0;
  /** True once the idempotency keys of the inherited entries are remembered. */
  hasScannedKeys = false;
  /** The IDs of the nodes that must drop their log. */
  pendingDrops = NO_DROPS;
  /** Counts the removals from `replicaIds`. */
  removedReplicas = 0;
  /** The entries after `committed`, in order. */
  readonly uncommitted = new Fifo<UncommittedEntry>();
  pendingPurges: readonly PendingPurge[] = NO_PURGES;
  /**
   * The last sequence number of each publishing node, by instance ID. Built from the inherited log when first needed.
   */
  lastSeqs: Map<number, number> | null = null;
  /**
   * The number of committed entries with an idempotency key whose publisher still waits for the delivery counts. The log has
   * no sequence numbers for them, so only `lastSeqs` recognizes their retries once the key has expired.
   */
  unansweredKeys = 0;
  /** True if some entries have not been sent to all replicas. */
  isDirty = false;
  /** True while entries are being delivered. Prevents reentrant commits. */
  delivering = false;

  constructor(
    readonly epoch: string,
    /** The last offset of the inherited log. */
    readonly begin: number,
  ) {
    this.committed = begin;
  }

  /** Discards the progress of the matching replicas. */
  discardProgress(matches: (replica: ReplicaProgress) => boolean): void {
    for (const { sent } of this.progress.filter(matches)) this.inDoubtOffset = Math.max(this.inDoubtOffset, sent);
    this.progress = this.progress.filter((replica) => !matches(replica));
  }

  addPendingDrop(nodeId: string): void {
    if (!this.pendingDrops.has(nodeId)) this.pendingDrops = new Set(this.pendingDrops).add(nodeId);
  }

  /** True if all replicas were asked to confirm this leader and none has responded. */
  get isConfirming(): boolean {
    return this.progress.length > 0 && this.progress.every(({ confirmId }) => confirmId !== 0);
  }

  /** True while an uncommitted append has removed an entry. Reads must wait, because a takeover can restore the entry. */
  get isDisplacing(): boolean {
    return false;
  }

  /** Returns true if all replicas have acknowledged the purge of the entries up to `upTo`. */
  isPurgedByAll(upTo: number): boolean {
    return this.progress.every(({ purgedOffset }) => purgedOffset >= upTo);
  }

  /** Removes the node from `pendingDrops`. Returns false if no drop was pending. */
  completeDrop(nodeId: string): boolean {
    if (!this.pendingDrops.has(nodeId)) return false;
    const remaining = [...this.pendingDrops].filter((id) => id !== nodeId);
    this.pendingDrops = remaining.length === 0 ? NO_DROPS : new Set(remaining);
    return true;
  }

  /** Returns true if nothing is in flight and all replicas have acknowledged `lastOffset`. */
  isIdle(lastOffset: number): boolean {
    const { ready, isDirty, delivering, uncommitted, pendingDrops, progress, replicaIds, pendingPurges } = this;
    if (!ready || isDirty || delivering || uncommitted.length > 0 || pendingDrops.size > 0 || pendingPurges.length > 0)
      return false;
    return (
      progress.length === replicaIds.length &&
      progress.every((replica) => isSessionCurrent(replica) && !replica.isLoading && replica.acked === lastOffset)
    );
  }
}
