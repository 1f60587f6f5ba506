/**
 * Sends the leader's changes to the replicas of a durable channel. Each change goes to all replicas at once and to the
 * leader's own disk, and counts only when all of them have synced it (rule D1).
 */

import type { LogSegment, ReplicaSummary } from '../../frames/durable.js';
import type { StoredEntry } from '../../frames/history.js';
import type { Clock } from '../../ports.js';
import type { StreamReplicator } from '../leader/protocol.js';
import { LeaderState } from '../log/leader-state.js';
import { commonOffset, type LogRange } from '../log/position.js';
import { toWireEntries } from '../log/wire-entries.js';
import type { DurableStream } from './durable-streams.js';
import type { Term } from './term.js';
import { segmentOf, type TermLink } from './term-link.js';

export class DurableLeaderState extends LeaderState {
  /** The range of offsets that was last sent to the replicas. */
  sentFirst = 0;
  sentLast = 0;
  /** The last offset that all replicas have synced, or null until they have the inherited log. */
  syncedLast: number | null = null;
  /** The number of purges that were requested, and how many of them all replicas have synced. */
  purgesRequested = 0;
  purgesSynced = 0;
  /** True while the inherited log is being read for the replicas. Later changes must follow it, so they wait. */
  isLoading = false;
  /** The progress of a request to confirm this leader. */
  confirmation: 'none' | 'requested' | 'sent' = 'none';

  /** One replica may be as outdated as this leader, so all of them must confirm. */
  override get isConfirming(): boolean {
    return this.confirmation !== 'none';
  }
  /** Even a purge that removes nothing waits for the replicas, because a newer leader may have appended entries. */
  override isPurgedByAll(): boolean {
    return this.purgesSynced === this.purgesRequested;
  }
}

type StoredRange = LogRange & { readonly firstOffset: number };

/**
 * Returns the first offset that must be copied to turn the log `have` into `want`. It is the first offset of `want` if
 * no entry can be reused.
 */
export function copyOffset(have: StoredRange | undefined, want: StoredRange): number {
  if (have === undefined || have.firstOffset > want.firstOffset) return want.firstOffset;
  return Math.max(want.firstOffset, commonOffset(have, want) + 1);
}

export class DurableReplicator implements StreamReplicator {
  private dirty: DurableStream[] = [];

  constructor(
    private readonly term: Term,
    private readonly clock: Clock,
  ) {}

  ackedByAll(_stream: DurableStream, { syncedLast }: DurableLeaderState): number | null {
    return syncedLast;
  }

  /** Schedules the stream's changes to be sent at the end of the tick. */
  appended(stream: DurableStream, leaderState: DurableLeaderState): void {
    if (leaderState.isDirty) return;
    leaderState.isDirty = true;
    if (!leaderState.isLoading) this.scheduleFlush(stream);
  }
  removed(stream: DurableStream, leaderState: DurableLeaderState): void {
    leaderState.purgesRequested++;
    this.appended(stream, leaderState);
  }
  confirmLeadership(stream: DurableStream, leaderState: DurableLeaderState): void {
    if (leaderState.isConfirming) return;
    leaderState.confirmation = 'requested';
    this.appended(stream, leaderState);
  }

  /** Replaces each replica with the leader's log, reusing the entries that its report shows it has. */
  copy(
    stream: DurableStream,
    leaderState: DurableLeaderState,
    reports: ReadonlyMap<string, ReplicaSummary>,
    done: () => void,
  ): void {
    const { name, lastOffset, epochHistory } = stream;
    const fromOf = (nodeId: string): number => copyOffset(reports.get(nodeId), stream);
    const isWanted = (): boolean => stream.leaderState === leaderState;
    leaderState.isLoading = true;
    // The leader is not ready until this copy is synced, so it removes no entries meanwhile. It may append some.
    this.term.pages.loadCopy(
      stream,
      Math.min(lastOffset + 1, ...leaderState.replicaIds.map(fromOf)),
      isWanted,
      (copy) => {
        if (copy === null) return;
        const { firstOffset, maxEntries: size, ttlMs } = stream;
        const idleMs = this.term.streams.idleMsOf(stream);
        const segmentFor = (nodeId: string): LogSegment => {
          const from = fromOf(nodeId);
          const entries = toWireEntries(copy.entries.slice(from - copy.first), this.clock.now());
          return segmentOf('replace', name, { from, entries, firstOffset, epochHistory, size, ttlMs, idleMs });
        };
        leaderState.isLoading = false;
        this.replicate(stream, leaderState, lastOffset, segmentFor, done);
        if (leaderState.isDirty) this.scheduleFlush(stream);
      },
    );
  }

  private scheduleFlush(stream: DurableStream): void {
    if (this.dirty.push(stream) === 1) this.term.flushSoon();
  }

  flush(): void {
    const { dirty } = this;
    this.dirty = [];
    for (const stream of dirty) {
      const leaderState = stream.leaderState as DurableLeaderState | null;
      if (!leaderState?.isDirty) continue;
      leaderState.isDirty = false;
      this.sendChanges(stream, leaderState);
    }
  }

  private sendChanges(stream: DurableStream, leaderState: DurableLeaderState): void {
    const { name, firstOffset, lastOffset, maxEntries: size, ttlMs } = stream;
    const { uncommitted, sentLast } = leaderState;
    const entries: StoredEntry[] = [];
    for (let i = uncommitted.length - (lastOffset - sentLast); i < uncommitted.length; i++)
      entries.push(uncommitted.at(i)!.entry);
    const segment = segmentOf('append', name, { from: sentLast + 1, entries, firstOffset, size, ttlMs });
    this.replicate(stream, leaderState, lastOffset, () => segment, null);
  }

  /** Sends a segment to each other replica, and commits when they and this node have synced the log up to `lastOffset`. */
  private replicate(
    stream: DurableStream,
    leaderState: DurableLeaderState,
    lastOffset: number,
    segmentFor: (nodeId: string) => LogSegment,
    done: (() => void) | null,
  ): void {
    const { firstOffset } = stream;
    const { purgesRequested } = leaderState;
    const confirms = leaderState.confirmation === 'requested';
    if (confirms) leaderState.confirmation = 'sent';
    leaderState.sentFirst = firstOffset;
    leaderState.sentLast = lastOffset;
    this.sendToAll(leaderState.replicaIds, segmentFor, () => {
      if (stream.leaderState !== leaderState) return;
      leaderState.purgesSynced = purgesRequested;
      leaderState.syncedLast = lastOffset;
      if (confirms) leaderState.confirmation = 'none';
      this.term.leader.commit(stream);
      done?.();
    });
  }

  /** Sends a segment to each of the peers. Calls `done` when they have synced it and this node's journal is synced too. */
  sendToAll(nodeIds: readonly string[], segmentFor: (nodeId: string) => LogSegment, done: () => void): void {
    let remaining = nodeIds.length + 1;
    const synced = (): void => {
      if (--remaining === 0 && !this.term.hasEnded) done();
    };
    for (const nodeId of nodeIds) this.linkTo(nodeId).send(segmentFor(nodeId), synced);
    this.term.journal.afterSync(synced);
  }

  private linkTo(nodeId: string): TermLink {
    return this.term.links.get(nodeId)!;
  }
}
