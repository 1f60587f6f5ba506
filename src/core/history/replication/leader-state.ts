/**
 * The leader's state for one stream: the progress of each replica and the uncommitted entries. The logic is in
 * leader.ts.
 */

import type { Appended, StoredEntry } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import { Fifo } from '../../util/fifo.js';

export type AppendResult = Omit<Appended, 'kind' | 'id'>;
export type Answer = (result: AppendResult) => void;

/** An entry that not all replicas have acknowledged, with the callbacks that wait for it. */
export class UncommittedEntry {
  /**
   * Additional callbacks: retries of the same publish (`isSame`), and other publishes with the same key, which are
   * reported as duplicates.
   */
  private others: { readonly answer: Answer; readonly isSame: boolean }[] | null = null;

  constructor(
    readonly offset: number,
    readonly entry: StoredEntry,
    private readonly answer: Answer,
  ) {}

  get isShared(): boolean {
    return this.others !== null;
  }
  join(answer: Answer, isSame: boolean): void {
    this.others ??= [];
    this.others.push({ answer, isSame });
  }

  tellPublisher(result: AppendResult): void {
    this.answer(result);
    if (this.others !== null) for (const { answer, isSame } of this.others) if (isSame) answer(result);
  }
  tellOthers(result: AppendResult): void {
    for (const { answer, isSame } of this.others ?? []) if (!isSame) answer(result);
  }
}

/** The replication progress of one replica within one session. */
export interface ReplicaProgress {
  readonly peer: Peer;
  readonly session: Session;
  /** The last offset sent to the replica, and the last offset that it acknowledged. */
  sent: number;
  acked: number;
  /** The purge offset that the replica has acknowledged. */
  purgedOffset: number;
  /** The ID of the frame sent to confirm leadership, or 0. Cleared when that frame or a later one is acknowledged. */
  asked: number;
}

/** A request that waits until all replicas have purged the entries up to `upTo`. */
export interface PendingPurge {
  readonly upTo: number;
  /** Called with false if the request must be retried, possibly with another leader. */
  readonly done: (isGone: boolean) => void;
}

/** Returns true if the replica's session is still current. Frames sent in an earlier session may have been lost. */
export function isOpen({ peer, session }: ReplicaProgress): boolean {
  return peer.session === session;
}

/**
 * Shared by all streams. These are read for every message, and one empty object per stream would cause CPU cache
 * misses.
 */
const NOBODY: ReadonlyMap<string, Session | null> = new Map();
const NOTHING: readonly PendingPurge[] = [];

export class LeaderState {
  /** True once all replicas have the inherited log and all former replicas have dropped theirs (rules H2 and H4). */
  ready = false;
  /** The last offset that all replicas have. */
  committed: number;
  /** The other replicas in the last checked view, and the progress of those whose sync has started. */
  replicaIds: readonly string[] = [];
  progress: readonly ReplicaProgress[] = [];
  /**
   * The nodes that must drop their log, each with the session in which the request was sent, or null if it was not sent
   * yet.
   */
  pendingDrops: ReadonlyMap<string, Session | null> = NOBODY;
  /** The entries after `committed`, in order. */
  readonly uncommitted = new Fifo<UncommittedEntry>();
  removals: readonly PendingPurge[] = NOTHING;
  /**
   * The last sequence number of each publishing node, by instance ID. Built from the inherited log when first needed.
   */
  last: Map<number, number> | null = null;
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

  mustForget(nodeId: string, told: Session | null): void {
    this.pendingDrops = new Map(this.pendingDrops).set(nodeId, told);
  }

  /** True if all replicas were asked to confirm this leader and none has responded. */
  get isDoubted(): boolean {
    return this.progress.length > 0 && this.progress.every(({ asked }) => asked !== 0);
  }

  /** Removes the node from `pendingDrops`. Returns false if no drop was pending. */
  forgot(nodeId: string): boolean {
    if (!this.pendingDrops.has(nodeId)) return false;
    const left = [...this.pendingDrops].filter(([one]) => one !== nodeId);
    this.pendingDrops = left.length === 0 ? NOBODY : new Map(left);
    return true;
  }

  /** Returns true if nothing is in flight and all replicas have acknowledged `lastOffset`. */
  isIdle(lastOffset: number): boolean {
    const {
      ready,
      isDirty,
      delivering,
      uncommitted: open,
      pendingDrops: forgetting,
      progress: copies,
      replicaIds: others,
      removals,
    } = this;
    if (!ready || isDirty || delivering || open.length > 0 || forgetting.size > 0 || removals.length > 0) return false;
    return copies.length === others.length && copies.every((copy) => isOpen(copy) && copy.acked === lastOffset);
  }
}
