/**
 * What a sequencer remembers of one of its streams: which keepers have what, and which messages wait for them. The rules are
 * replication/leader.ts.
 */

import type { Appended, StoredEntry } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import { Fifo } from '../../util/fifo.js';

export type AppendResult = Omit<Appended, 'kind' | 'id'>;
export type Answer = (result: AppendResult) => void;

/** An entry that not all keepers are known to have, and who is to hear of it. */
export class UncommittedEntry {
  /** Tries of the same publish, and others with its key, which are told that it was there already. Null: there are none. */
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

/** The copy of one other keeper, in one session. */
export interface ReplicaProgress {
  readonly peer: Peer;
  readonly session: Session;
  /** Last offset that was sent, and that it has. */
  sent: number;
  acked: number;
  /** Nothing up to that offset is kept there any more, as it has acknowledged. */
  purgedOffset: number;
  /** Number of the frame by which it is asked whether it still follows, until that one or a later one is answered; 0: it is not asked. */
  asked: number;
}

/** Somebody wants to know when no keeper has anything up to that offset. */
export interface PendingPurge {
  readonly upTo: number;
  /** False: another node may lead the stream now, and is to be asked. */
  readonly done: (isGone: boolean) => void;
}

/** What was sent in an earlier session is not known to have come. */
export function isOpen({ peer, session }: ReplicaProgress): boolean {
  return peer.session === session;
}

/** One each for all leads: every message asks, and what thousands of channels have of their own is in no cache. */
const NOBODY: ReadonlyMap<string, Session | null> = new Map();
const NOTHING: readonly PendingPurge[] = [];

export class LeaderState {
  /** All keepers have what was there when it began, and nobody else has a copy (H2, H4). */
  ready = false;
  /** Last offset that all keepers have. */
  committed: number;
  /** The other keepers in the view that was last looked at, and their copies, as far as they have one. */
  replicaIds: readonly string[] = [];
  progress: readonly ReplicaProgress[] = [];
  /** Who must forget its copy, and the session in which it was told; null: not told yet. */
  pendingDrops: ReadonlyMap<string, Session | null> = NOBODY;
  /** Their offsets are those after `committed`. */
  readonly uncommitted = new Fifo<UncommittedEntry>();
  removals: readonly PendingPurge[] = NOTHING;
  /** Number of the last publish of each node, by its boot: they come in order. Null until one comes: then it is read from what was taken over. */
  last: Map<number, number> | null = null;
  /** There are entries that were not sent to all keepers. */
  isDirty = false;
  /** Entries are being delivered: what comes meanwhile waits for the end of it. */
  delivering = false;

  constructor(
    readonly epoch: string,
    /** Last offset of the past that it took over. */
    readonly begin: number,
  ) {
    this.committed = begin;
  }

  mustForget(nodeId: string, told: Session | null): void {
    this.pendingDrops = new Map(this.pendingDrops).set(nodeId, told);
  }

  /** All keepers were asked whether they still follow, and none has answered. */
  get isDoubted(): boolean {
    return this.progress.length > 0 && this.progress.every(({ asked }) => asked !== 0);
  }

  /** It has no copy any more. False: it did not have to forget one. */
  forgot(nodeId: string): boolean {
    if (!this.pendingDrops.has(nodeId)) return false;
    const left = [...this.pendingDrops].filter(([one]) => one !== nodeId);
    this.pendingDrops = left.length === 0 ? NOBODY : new Map(left);
    return true;
  }

  /** Nothing is under way, and all keepers have everything up to `lastOffset`. */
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
