/**
 * Sends the leader's changes to the replicas of a durable channel. Each change goes to all replicas at once and to the
 * leader's own disk, and counts only when all of them have synced it (rule D1).
 */

import { invariant } from '../../../../errors.js';
import type { Attachment } from '../../../frames/durable.js';
import type { Epoch, StoredEntry } from '../../../frames/history.js';
import type { ChannelReplicator } from '../../leader/protocol.js';
import { continuedWithEntries } from '../../log/position.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import { epochName } from '../model/epoch-names.js';
import type { Change } from '../model/segment.js';
import { type DurableLeaderState, stateOf } from './durable-leader-state.js';
import { attachmentsOf } from './replica-reader.js';
import type { TermScope } from './term-scope.js';

const NO_ATTACHMENTS: readonly Attachment[] = [];

export class DurableReplicator implements ChannelReplicator {
  private dirty: ChannelReplica[] = [];
  private lastEpoch = 0;
  /** The callbacks of the changes that have been sent and not synced. */
  private readonly unconfirmed = new Set<readonly ((isSynced: boolean) => void)[]>();

  constructor(private readonly term: TermScope) {}

  ackedByAll(_replica: ChannelReplica, { syncedLast }: DurableLeaderState): number | null {
    return syncedLast;
  }

  /** Schedules the replica's changes to be sent at the end of the tick. Call it in the tick of every change. */
  appended(replica: ChannelReplica, state: DurableLeaderState): void {
    if (state.isDirty) return;
    state.isDirty = true;
    if (this.dirty.push(replica) === 1) this.term.flushSoon();
    if (state.needsEpoch) this.startEpoch(replica, state);
    if (!state.ready) return;
    // These changes share the batch of the one that is being made. Recent entries stay for retries and backfills.
    replica.commit(state.committed);
    replica.remove(state.committed - Math.max(replica.maxEntries, this.term.context.tuning.historyRecent));
  }
  removed(replica: ChannelReplica, state: DurableLeaderState): void {
    state.purgesRequested++;
    this.appended(replica, state);
  }
  confirmLeadership(replica: ChannelReplica, state: DurableLeaderState): void {
    if (state.isConfirming) return;
    state.confirmation = 'requested';
    this.appended(replica, state);
  }

  /** Calls `done` once all replicas have synced the changes so far, or with false if the term ends first. */
  afterSync(replica: ChannelReplica, state: DurableLeaderState, done: (isSynced: boolean) => void): void {
    state.callbacks ??= [];
    state.callbacks.push(done);
    this.appended(replica, state);
  }

  /** Sets or removes an attachment on all replicas, atomically with the entries of this tick. */
  attach(replica: ChannelReplica, state: DurableLeaderState, attachment: Attachment): void {
    replica.attach([attachment], replica.revision + 1, false);
    state.attachments ??= new Map();
    state.attachments.set(attachment.name, attachment);
    this.appended(replica, state);
  }

  newEpoch(channel: string, from: number): Epoch {
    const { term } = this;
    const epoch = epochName(term.context.boot, term.number, ++this.lastEpoch, term.definition.run);
    return { epoch, from, unverified: !term.isVerified(channel) };
  }

  /** Moves replicas that are unchanged from an earlier term into this one, in the same batch as their first change. */
  private startEpoch(replica: ChannelReplica, state: DurableLeaderState): void {
    const { name, epochHistory, firstOffset } = replica;
    const last = state.begin;
    invariant(replica.term < this.term.number, "a replica's term never goes back");
    state.needsEpoch = false;
    replica.term = this.term.number;
    replica.epochHistory = continuedWithEntries(
      { epochHistory, firstOffset, lastOffset: last },
      this.newEpoch(name, last + 1),
    );
    replica.save();
    const lastAgeMs = this.term.retention.ageOf(replica.lastTime);
    const inheritance = { from: last + 1, entries: [], keptUpTo: last, expectedLast: last, lastAgeMs, publishers: [] };
    state.replacements = new Map(state.replicaIds.map((nodeId) => [nodeId, inheritance]));
  }

  flush(): void {
    const { dirty } = this;
    this.dirty = [];
    for (const replica of dirty) {
      const state = stateOf(replica);
      if (!state?.isDirty) continue;
      state.isDirty = false;
      this.sendChanges(replica, state);
    }
  }

  private sendChanges(replica: ChannelReplica, state: DurableLeaderState): void {
    const { lastOffset } = replica;
    const { purgesRequested, callbacks } = state;
    const confirms = state.confirmation === 'requested';
    const startsEpoch = state.replacements !== null;
    const segmentFor = this.takeChanges(replica, state);
    if (confirms) state.confirmation = 'sent';
    if (callbacks !== null) this.unconfirmed.add(callbacks);
    state.callbacks = null;
    state.unsynced++;
    this.term.sendToAll(state.replicaIds, segmentFor, () => {
      invariant(lastOffset >= (state.syncedLast ?? 0), 'changes are synced in order');
      state.unsynced--;
      state.purgesSynced = purgesRequested;
      state.syncedLast = lastOffset;
      if (confirms) state.confirmation = 'none';
      const { committed, isDisplacing } = state;
      // A leader that is not ready announces its epoch when it commits.
      if (startsEpoch && state.ready) this.term.owner.epochBegan(replica, true);
      this.commitErasures(replica, state, lastOffset);
      this.term.leader.commit(replica);
      if (isDisplacing && !state.isConfirming) this.term.leader.unpark(replica);
      if (state.committed > committed) state.onCommit?.();
      if (callbacks !== null && this.unconfirmed.delete(callbacks)) for (const done of callbacks) done(true);
    });
  }

  /** Replicas learn of a commit only with the next change, and an erasure must not wait for one. */
  private commitErasures(replica: ChannelReplica, state: DurableLeaderState, synced: number): void {
    if (Math.min(replica.marks.lastErasure, synced) <= replica.committed) return;
    replica.commit(synced);
    replica.save();
    this.appended(replica, state);
  }

  /** Returns the segment for each replica, and marks the changes as sent. */
  private takeChanges(replica: ChannelReplica, state: DurableLeaderState): (nodeId: string) => Change {
    const { name: channel, firstOffset, lastOffset, maxEntries: size, ttlMs, committed, revision, marks } = replica;
    const { uncommitted, sentLast, replacements } = state;
    const entries: StoredEntry[] = [];
    for (let i = uncommitted.length - (lastOffset - sentLast); i < uncommitted.length; i++)
      entries.push(uncommitted.at(i)!.entry);
    const attachments = state.attachments === null ? NO_ATTACHMENTS : [...state.attachments.values()];
    state.sentLast = lastOffset;
    state.replacements = null;
    state.attachments = null;
    if (replacements === null) {
      const from = sentLast + 1;
      const segment: Change = {
        action: 'append',
        channel,
        from,
        entries,
        firstOffset,
        size,
        ttlMs,
        committed,
        revision,
        attachments,
        purgedBefore: marks.purgedBefore,
        detachedRevision: marks.detachedRevision,
        lastErasure: marks.lastErasure,
      };
      return () => segment;
    }
    const { epochHistory, idleMs } = replica;
    const head = { channel, firstOffset, epochHistory, size, ttlMs, idleMs, committed, revision, ...marks };
    return (nodeId) => {
      const inherited = replacements.get(nodeId)!;
      return {
        action: 'replace',
        ...inherited,
        ...head,
        attachments: attachmentsOf(replica),
        entries: inherited.entries.concat(entries),
      };
    };
  }

  end(): void {
    const unsent = this.dirty.map((replica) => stateOf(replica)?.callbacks ?? []);
    for (const done of [...this.unconfirmed, ...unsent].flat()) done(false);
    this.unconfirmed.clear();
  }
}
