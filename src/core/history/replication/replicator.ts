/**
 * Sends the leader's streams to the other replicas. A replica gets a full sync in each new session and then the new
 * entries. A former replica is asked to drop its log (rule H4). A full sync waits for the replica's sync barrier: by
 * then the replica has reported its log, so only the missing entries are sent.
 */

import type { CoreContext } from '../../context.js';
import type { Epoch, ReplicateAck, StoredEntry } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import { Fifo } from '../../util/fifo.js';
import type { History } from '../history.js';
import { isPrefix } from '../position.js';
import type { Stream } from '../storage/stream.js';
import type { LeaderState, ReplicaProgress } from './leader-state.js';
import { isSessionCurrent } from './leader-state.js';
import { chunks, toWireEntries } from './wire-entries.js';

/** The empty epoch history sent with ordinary appends, for which the replica already has the epochs. */
const NO_EPOCH_HISTORY: readonly Epoch[] = [];

export class Replicator {
  /** For each node, the streams that need a full sync or a drop. */
  private readonly pendingWork = new Map<string, Set<Stream>>();
  private readonly inFlight = new WeakMap<Session, InflightQueue>();
  /** Streams with unsent entries. */
  private dirty: Stream[] = [];

  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {}

  /** Sets the stream's other replicas to `others`, and tells any other node that has a log to drop it. */
  setReplicas(stream: Stream, leaderState: LeaderState, others: readonly string[]): void {
    const before = leaderState.progress;
    leaderState.replicaIds = others;
    leaderState.progress = before.filter(
      ({ peer }) => others.includes(peer.nodeId) && this.history.peers.find(peer.nodeId) === peer,
    );
    for (const { peer } of before)
      if (!others.includes(peer.nodeId)) this.dropReplica(stream, leaderState, peer.nodeId);
    for (const [peer] of stream.replicaReports ?? []) {
      if (!others.includes(peer.nodeId) && peer.nodeId !== this.context.selfId)
        this.dropReplica(stream, leaderState, peer.nodeId);
    }
    for (const nodeId of leaderState.pendingDrops.keys()) {
      if (others.includes(nodeId) || !this.history.peers.find(nodeId)?.inView) leaderState.completeDrop(nodeId);
    }
    for (const nodeId of others)
      if (!this.isSyncing(leaderState, nodeId)) this.scheduleFullSync(stream, leaderState, nodeId);
  }

  private isSyncing(leaderState: LeaderState, nodeId: string): boolean {
    return leaderState.progress.some((replica) => replica.peer.nodeId === nodeId && isSessionCurrent(replica));
  }

  /**
   * Returns the last offset that all other replicas have, or null if any of them has not started syncing in its current
   * session.
   */
  ackedByAll(stream: Stream, { replicaIds: others, progress }: LeaderState): number | null {
    if (progress.length < others.length) return null;
    let low = stream.lastOffset;
    for (const replica of progress) {
      if (!isSessionCurrent(replica)) return null;
      if (replica.acked < low) low = replica.acked;
    }
    return low;
  }

  private pendingWorkOf(nodeId: string): Set<Stream> {
    let pendingWork = this.pendingWork.get(nodeId);
    if (pendingWork === undefined) {
      pendingWork = new Set();
      this.pendingWork.set(nodeId, pendingWork);
    }
    return pendingWork;
  }

  private inFlightOf(session: Session): InflightQueue {
    let inFlight = this.inFlight.get(session);
    if (inFlight === undefined) {
      inFlight = new InflightQueue();
      this.inFlight.set(session, inFlight);
    }
    return inFlight;
  }

  scheduleFullSync(stream: Stream, leaderState: LeaderState, nodeId: string): void {
    leaderState.progress = leaderState.progress.filter(({ peer }) => peer.nodeId !== nodeId);
    this.pendingWorkOf(nodeId).add(stream);
    this.pump(nodeId);
  }

  /** Tells a node that is not a replica to drop any log it has. */
  dropReplica(stream: Stream, leaderState: LeaderState, nodeId: string): void {
    leaderState.progress = leaderState.progress.filter(({ peer }) => peer.nodeId !== nodeId);
    const peer = this.history.peers.find(nodeId);
    if (!peer?.inView) return;
    leaderState.addPendingDrop(nodeId, peer.session);
    this.pendingWorkOf(nodeId).add(stream);
    if (peer.session !== null)
      peer.outbox.sendUnsequenced({ kind: 'dropReplica', channel: stream.name, epoch: leaderState.epoch });
  }

  /**
   * Called after a peer has reported all its logs. Starts the full syncs to that peer and resends unacknowledged drop
   * requests.
   */
  synced(nodeId: string): void {
    this.pump(nodeId, true);
  }

  /** Starts the node's pending full syncs and drops, up to the concurrency limit. */
  private pump(nodeId: string, fresh = false): void {
    const peer = this.history.peers.find(nodeId);
    const pendingWork = this.pendingWork.get(nodeId);
    if (pendingWork === undefined || !peer?.session || peer.synced !== this.history.peers.digest) return;
    const inFlight = this.inFlightOf(peer.session);
    for (const stream of pendingWork) {
      if (inFlight.fullSyncs >= this.context.tuning.historyCopies) return;
      const { leaderState } = stream;
      if (leaderState?.pendingDrops.has(nodeId)) {
        this.retryDrop(stream, leaderState, peer, fresh);
        continue;
      }
      pendingWork.delete(stream);
      if (leaderState?.replicaIds.includes(nodeId) && !this.isSyncing(leaderState, nodeId))
        this.sendFullSync(stream, leaderState, peer);
    }
  }

  /**
   * Resends a drop request from an earlier session or view. If the peer has not reported a log since then, the drop is
   * complete.
   */
  private retryDrop(stream: Stream, leaderState: LeaderState, peer: Peer, fresh: boolean): void {
    if (!fresh && leaderState.pendingDrops.get(peer.nodeId) === peer.session) return;
    if (stream.replicaReports?.has(peer)) {
      leaderState.addPendingDrop(peer.nodeId, peer.session);
      peer.outbox.sendUnsequenced({ kind: 'dropReplica', channel: stream.name, epoch: leaderState.epoch });
    } else this.onDropReplicaAck(stream, leaderState, peer);
  }

  onDropReplicaAck(stream: Stream, leaderState: LeaderState, peer: Peer): void {
    if (!leaderState.completeDrop(peer.nodeId)) return;
    this.pendingWorkOf(peer.nodeId).delete(stream);
    stream.replicaReports?.delete(peer);
    if (stream.replicaReports?.size === 0) stream.replicaReports = null;
    this.history.leader.commit(stream);
  }

  /** Sends the epoch history and all entries that the replica lacks according to its report. */
  private sendFullSync(stream: Stream, leaderState: LeaderState, peer: Peer): void {
    const report = stream.replicaReports?.get(peer);
    const fits =
      report !== undefined &&
      isPrefix(report, stream) &&
      report.lastOffset + 1 >= stream.firstOffset &&
      report.lastOffset > 0;
    const base = fits ? Math.min(report.lastOffset, stream.lastOffset) : 0;
    stream.replicaReports?.delete(peer);
    if (stream.replicaReports?.size === 0) stream.replicaReports = null;
    const replica = { peer, session: peer.session!, sent: stream.lastOffset, acked: 0, purgedOffset: 0, confirmId: 0 };
    leaderState.progress = [...leaderState.progress, replica];
    const first = base > 0 ? base + 1 : stream.firstOffset;
    this.send(
      stream,
      leaderState,
      replica,
      stream.epochHistory,
      base,
      first,
      chunks(toWireEntries(stream.log.from(first), this.context.clock.now())),
    );
  }

  /** Sends one frame per chunk and returns the ID of the last frame. */
  private send(
    stream: Stream,
    leaderState: LeaderState,
    replica: ReplicaProgress,
    epochHistory: readonly Epoch[],
    base: number,
    first: number,
    parts: readonly (readonly StoredEntry[])[],
  ): number {
    const inFlight = this.inFlightOf(replica.session);
    const { name: channel, maxEntries: size, ttlMs, notifyOffset, purgedOffset } = stream;
    const { epoch } = leaderState;
    let from = first;
    let id = 0;
    for (const part of parts) {
      const isFullSync = epochHistory.length > 0 && from === first;
      id = inFlight.add({ stream, leaderState, replica, lastOffset: from - 1 + part.length, purgedOffset, isFullSync });
      const frameEpochs = isFullSync ? epochHistory : NO_EPOCH_HISTORY;
      replica.peer.outbox.sendUnsequenced({
        kind: 'replicate',
        id,
        channel,
        epoch,
        from,
        entries: part,
        epochHistory: frameEpochs,
        base,
        size,
        ttlMs,
        notifyOffset,
        purgedOffset,
      });
      from += part.length;
    }
    return id;
  }

  /** Sends the purge offset to the replicas. A replica that is not synced yet receives it with its full sync. */
  removed(stream: Stream, leaderState: LeaderState): void {
    for (const replica of leaderState.progress)
      if (isSessionCurrent(replica)) this.sendEmptyAppend(stream, leaderState, replica);
  }

  /** Asks the replicas whether they still accept this leader. */
  confirmLeadership(stream: Stream, leaderState: LeaderState): void {
    for (const replica of leaderState.progress)
      if (isSessionCurrent(replica) && replica.confirmId === 0)
        replica.confirmId = this.sendEmptyAppend(stream, leaderState, replica);
  }

  private sendEmptyAppend(stream: Stream, leaderState: LeaderState, replica: ReplicaProgress): number {
    return this.send(stream, leaderState, replica, NO_EPOCH_HISTORY, 0, replica.sent + 1, [[]]);
  }

  /** Replicates the notification offset, so that the next leader resumes from it. */
  replicateNotifyOffset(stream: Stream, leaderState: LeaderState): void {
    const { name: channel, notifyOffset } = stream;
    for (const replica of leaderState.progress)
      if (isSessionCurrent(replica))
        replica.peer.outbox.sendUnsequenced({ kind: 'notifyOffset', channel, epoch: leaderState.epoch, notifyOffset });
  }

  /** Schedules the stream's new entries to be sent in one batch at the end of the tick. */
  appended(stream: Stream, leaderState: LeaderState): void {
    if (leaderState.isDirty || leaderState.replicaIds.length === 0) return;
    leaderState.isDirty = true;
    if (this.dirty.push(stream) === 1) this.history.node.flusher.gatherSoon();
  }

  flush(): void {
    const { dirty } = this;
    this.dirty = [];
    for (const stream of dirty) {
      const { leaderState } = stream;
      if (leaderState === null) continue;
      leaderState.isDirty = false;
      this.sendUnsent(stream, leaderState);
    }
  }

  /** Sends each replica its unsent entries. Replicas at the same offset share the chunks. */
  private sendUnsent(stream: Stream, leaderState: LeaderState): void {
    let from = 0;
    let parts: readonly (readonly StoredEntry[])[] = [];
    for (const replica of leaderState.progress) {
      if (!isSessionCurrent(replica) || replica.sent >= stream.lastOffset) continue;
      if (replica.sent + 1 < stream.firstOffset) {
        this.scheduleFullSync(stream, leaderState, replica.peer.nodeId);
        continue;
      }
      if (replica.sent + 1 !== from) {
        from = replica.sent + 1;
        parts = chunks(this.entriesFrom(stream, leaderState, from));
      }
      replica.sent = stream.lastOffset;
      this.send(stream, leaderState, replica, NO_EPOCH_HISTORY, 0, from, parts);
    }
  }

  private entriesFrom(stream: Stream, { uncommitted }: LeaderState, from: number): readonly StoredEntry[] {
    const first = uncommitted.first()?.offset ?? Number.POSITIVE_INFINITY;
    if (from < first) return toWireEntries(stream.log.from(from), this.context.clock.now());
    const skipped = from - first;
    const entries = new Array<StoredEntry>(uncommitted.length - skipped);
    for (let i = 0; i < entries.length; i++) entries[i] = uncommitted.at(skipped + i)!.entry;
    return entries;
  }

  onReplicateAck(peer: Peer, { first, last, fits }: ReplicateAck): void {
    const inFlight = this.inFlightOf(peer.session!);
    const before = inFlight.fullSyncs;
    inFlight.acknowledge(first, last, ({ stream, leaderState, replica, lastOffset, purgedOffset }, id) => {
      if (stream.leaderState !== leaderState || !leaderState.progress.includes(replica)) return;
      if (!fits) return this.scheduleFullSync(stream, leaderState, peer.nodeId);
      if (id >= replica.confirmId) replica.confirmId = 0;
      if (lastOffset > replica.acked) replica.acked = lastOffset;
      if (purgedOffset > replica.purgedOffset) replica.purgedOffset = purgedOffset;
      this.history.leader.commit(stream);
    });
    if (inFlight.fullSyncs < before || !fits) this.pump(peer.nodeId);
  }

  /** Schedules a full sync of each stream that the peer replicates, because frames in flight may have been lost. */
  sessionLost(peer: Peer, streams: Iterable<Stream>): void {
    for (const stream of streams)
      if (stream.leaderState?.replicaIds.includes(peer.nodeId))
        this.scheduleFullSync(stream, stream.leaderState, peer.nodeId);
  }

  /** Discards the pending work for members that have left. */
  viewChanged(): void {
    for (const nodeId of this.pendingWork.keys()) if (!this.history.peers.find(nodeId)) this.pendingWork.delete(nodeId);
  }
}

export interface InflightFrame {
  readonly stream: Stream;
  readonly leaderState: LeaderState;
  readonly replica: ReplicaProgress;
  /** The replica's last offset after it applies the frame. */
  readonly lastOffset: number;
  /** The purge offset in the frame. */
  readonly purgedOffset: number;
  /** True if the frame starts a full sync. */
  readonly isFullSync: boolean;
}

/** The unacknowledged `Replicate` frames of one session. The replica acknowledges them in order, in ranges. */
class InflightQueue {
  /** The number of full syncs in flight. */
  fullSyncs = 0;
  private readonly sent = new Fifo<InflightFrame>();
  private firstId = 1;

  /** Adds a frame and returns its ID. */
  add(sent: InflightFrame): number {
    this.sent.push(sent);
    if (sent.isFullSync) this.fullSyncs++;
    return this.firstId + this.sent.length - 1;
  }

  /**
   * Calls `each` for the frames from `first` to `last`. Earlier unacknowledged frames were dropped by a link limit and
   * are discarded. Frames that `each` sends are never included, even if `last` covers them.
   */
  acknowledge(first: number, last: number, each: (sent: InflightFrame, id: number) => void): void {
    for (let left = this.sent.length; left > 0 && this.firstId <= last; left--) {
      const sent = this.sent.shift()!;
      if (sent.isFullSync) this.fullSyncs--;
      const id = this.firstId++;
      if (id >= first) each(sent, id);
    }
  }
}
