/**
 * Sends the leader's streams to the other replicas. A replica gets a full sync in each new session and then the new
 * entries. A former replica is told to drop its log (rule H4). A full sync waits for the replica's sync barrier: by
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
import { isOpen } from './leader-state.js';
import { chunks } from './replica.js';

/** Sent with ordinary appends, because the replica already has the epoch history. */
const NO_EPOCH_HISTORY: readonly Epoch[] = [];

export class Replicator {
  /** For each node, the streams that need a full sync or a drop. */
  private readonly needs = new Map<string, Set<Stream>>();
  private readonly underWay = new WeakMap<Session, InflightQueue>();
  /** Streams with unsent entries. */
  private dirty: Stream[] = [];

  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {}

  /** Makes `others` the stream's replicas and tells all other holders to drop their logs. */
  setReplicas(stream: Stream, lead: LeaderState, others: readonly string[]): void {
    const before = lead.progress;
    lead.replicaIds = others;
    lead.progress = before.filter(
      ({ peer }) => others.includes(peer.nodeId) && this.history.peers.find(peer.nodeId) === peer,
    );
    for (const { peer } of before) if (!others.includes(peer.nodeId)) this.dropReplica(stream, lead, peer.nodeId);
    for (const [peer] of stream.replicaReports ?? []) {
      if (!others.includes(peer.nodeId) && peer.nodeId !== this.context.selfId)
        this.dropReplica(stream, lead, peer.nodeId);
    }
    for (const nodeId of lead.pendingDrops.keys()) {
      if (others.includes(nodeId) || !this.history.peers.find(nodeId)?.inView) lead.forgot(nodeId);
    }
    for (const nodeId of others) if (!this.follows(lead, nodeId)) this.need(stream, lead, nodeId);
  }

  private follows(lead: LeaderState, nodeId: string): boolean {
    return lead.progress.some((copy) => copy.peer.nodeId === nodeId && isOpen(copy));
  }

  /**
   * Returns the last offset that all other replicas have, or null if one is not being synced in its current session.
   */
  ackedByAll(stream: Stream, { replicaIds: others, progress: copies }: LeaderState): number | null {
    if (copies.length < others.length) return null;
    let low = stream.lastOffset;
    for (const copy of copies) {
      if (!isOpen(copy)) return null;
      if (copy.acked < low) low = copy.acked;
    }
    return low;
  }

  private needsOf(nodeId: string): Set<Stream> {
    let needs = this.needs.get(nodeId);
    if (needs === undefined) {
      needs = new Set();
      this.needs.set(nodeId, needs);
    }
    return needs;
  }

  private underWayIn(session: Session): InflightQueue {
    let underWay = this.underWay.get(session);
    if (underWay === undefined) {
      underWay = new InflightQueue();
      this.underWay.set(session, underWay);
    }
    return underWay;
  }

  need(stream: Stream, lead: LeaderState, nodeId: string): void {
    lead.progress = lead.progress.filter(({ peer }) => peer.nodeId !== nodeId);
    this.needsOf(nodeId).add(stream);
    this.pump(nodeId);
  }

  /** Tells a node that is not a replica to drop any log it has. */
  dropReplica(stream: Stream, lead: LeaderState, nodeId: string): void {
    lead.progress = lead.progress.filter(({ peer }) => peer.nodeId !== nodeId);
    const peer = this.history.peers.find(nodeId);
    if (!peer?.inView) return;
    lead.mustForget(nodeId, peer.session);
    this.needsOf(nodeId).add(stream);
    if (peer.session !== null)
      peer.outbox.sendUnsequenced({ kind: 'dropReplica', channel: stream.name, epoch: lead.epoch });
  }

  /** Called after the node has reported all its logs. Starts its full syncs and repeats unacknowledged drops. */
  synced(nodeId: string): void {
    this.pump(nodeId, true);
  }

  /** Starts the node's pending full syncs and drops, up to the concurrency limit. */
  private pump(nodeId: string, fresh = false): void {
    const peer = this.history.peers.find(nodeId);
    const needs = this.needs.get(nodeId);
    if (needs === undefined || !peer?.session || peer.synced !== this.history.peers.digest) return;
    const underWay = this.underWayIn(peer.session);
    for (const stream of needs) {
      if (underWay.whole >= this.context.tuning.historyCopies) return;
      const { lead } = stream;
      if (lead?.pendingDrops.has(nodeId)) {
        this.forgetAgain(stream, lead, peer, fresh);
        continue;
      }
      needs.delete(stream);
      if (lead?.replicaIds.includes(nodeId) && !this.follows(lead, nodeId)) this.sendWhole(stream, lead, peer);
    }
  }

  /**
   * Repeats a drop that was sent in an earlier session or view. If the peer has not reported a log since then, the drop
   * is complete.
   */
  private forgetAgain(stream: Stream, lead: LeaderState, peer: Peer, fresh: boolean): void {
    if (!fresh && lead.pendingDrops.get(peer.nodeId) === peer.session) return;
    if (stream.replicaReports?.has(peer)) {
      lead.mustForget(peer.nodeId, peer.session);
      peer.outbox.sendUnsequenced({ kind: 'dropReplica', channel: stream.name, epoch: lead.epoch });
    } else this.onForgot(stream, lead, peer);
  }

  onForgot(stream: Stream, lead: LeaderState, peer: Peer): void {
    if (!lead.forgot(peer.nodeId)) return;
    this.needsOf(peer.nodeId).delete(stream);
    stream.replicaReports?.delete(peer);
    if (stream.replicaReports?.size === 0) stream.replicaReports = null;
    this.history.leader.commit(stream);
  }

  /** Sends the epoch history and all entries that the replica lacks according to its report. */
  private sendWhole(stream: Stream, lead: LeaderState, peer: Peer): void {
    const have = stream.replicaReports?.get(peer);
    const fits =
      have !== undefined && isPrefix(have, stream) && have.lastOffset + 1 >= stream.firstOffset && have.lastOffset > 0;
    const base = fits ? Math.min(have.lastOffset, stream.lastOffset) : 0;
    stream.replicaReports?.delete(peer);
    if (stream.replicaReports?.size === 0) stream.replicaReports = null;
    const copy = { peer, session: peer.session!, sent: stream.lastOffset, acked: 0, purgedOffset: 0, asked: 0 };
    lead.progress = [...lead.progress, copy];
    const first = base > 0 ? base + 1 : stream.firstOffset;
    this.send(
      stream,
      lead,
      copy,
      stream.epochHistory,
      base,
      first,
      chunks(this.history.replica.toWireEntries(stream.log.from(first))),
    );
  }

  /** Sends one frame per chunk and returns the ID of the last frame. */
  private send(
    stream: Stream,
    lead: LeaderState,
    copy: ReplicaProgress,
    epochHistory: readonly Epoch[],
    base: number,
    first: number,
    parts: readonly (readonly StoredEntry[])[],
  ): number {
    const underWay = this.underWayIn(copy.session);
    const { name: channel, maxEntries: size, ttlMs, notifyOffset, purgedOffset } = stream;
    const { epoch } = lead;
    let from = first;
    let id = 0;
    for (const part of parts) {
      const isWhole = epochHistory.length > 0 && from === first;
      id = underWay.add({ stream, lead, copy, lastOffset: from - 1 + part.length, purgedOffset, isWhole });
      const told = isWhole ? epochHistory : NO_EPOCH_HISTORY;
      copy.peer.outbox.sendUnsequenced({
        kind: 'replicate',
        id,
        channel,
        epoch,
        from,
        entries: part,
        epochHistory: told,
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
  removed(stream: Stream, lead: LeaderState): void {
    for (const copy of lead.progress) if (isOpen(copy)) this.sendEmptyAppend(stream, lead, copy);
  }

  /** Asks the replicas whether they still accept this leader. */
  confirmLeadership(stream: Stream, lead: LeaderState): void {
    for (const copy of lead.progress)
      if (isOpen(copy) && copy.asked === 0) copy.asked = this.sendEmptyAppend(stream, lead, copy);
  }

  private sendEmptyAppend(stream: Stream, lead: LeaderState, copy: ReplicaProgress): number {
    return this.send(stream, lead, copy, NO_EPOCH_HISTORY, 0, copy.sent + 1, [[]]);
  }

  /** Replicates the notification offset, so that the next leader resumes from it. */
  told(stream: Stream, lead: LeaderState): void {
    const { name: channel, notifyOffset } = stream;
    for (const copy of lead.progress)
      if (isOpen(copy))
        copy.peer.outbox.sendUnsequenced({ kind: 'notifyOffset', channel, epoch: lead.epoch, notifyOffset });
  }

  /** Schedules the stream's new entries to be sent in one batch at the end of the tick. */
  appended(stream: Stream, lead: LeaderState): void {
    if (lead.isDirty || lead.replicaIds.length === 0) return;
    lead.isDirty = true;
    if (this.dirty.push(stream) === 1) this.history.node.turn.gatherSoon();
  }

  flush(): void {
    const { dirty } = this;
    this.dirty = [];
    for (const stream of dirty) {
      const { lead } = stream;
      if (lead === null) continue;
      lead.isDirty = false;
      this.sendRest(stream, lead);
    }
  }

  /** Sends each replica its unsent entries. Replicas at the same offset share the chunks. */
  private sendRest(stream: Stream, lead: LeaderState): void {
    let from = 0;
    let parts: readonly (readonly StoredEntry[])[] = [];
    for (const copy of lead.progress) {
      if (!isOpen(copy) || copy.sent >= stream.lastOffset) continue;
      if (copy.sent + 1 < stream.firstOffset) {
        this.need(stream, lead, copy.peer.nodeId);
        continue;
      }
      if (copy.sent + 1 !== from) {
        from = copy.sent + 1;
        parts = chunks(this.since(stream, lead, from));
      }
      copy.sent = stream.lastOffset;
      this.send(stream, lead, copy, NO_EPOCH_HISTORY, 0, from, parts);
    }
  }

  private since(stream: Stream, { uncommitted: open }: LeaderState, from: number): readonly StoredEntry[] {
    const first = open.first()?.offset ?? Number.POSITIVE_INFINITY;
    if (from < first) return this.history.replica.toWireEntries(stream.log.from(from));
    const skipped = from - first;
    const entries = new Array<StoredEntry>(open.length - skipped);
    for (let i = 0; i < entries.length; i++) entries[i] = open.at(skipped + i)!.entry;
    return entries;
  }

  onStored(peer: Peer, { first, last, fits }: ReplicateAck): void {
    const underWay = this.underWayIn(peer.session!);
    const before = underWay.whole;
    underWay.answered(first, last, ({ stream, lead, copy, lastOffset, purgedOffset }, id) => {
      if (stream.lead !== lead || !lead.progress.includes(copy)) return;
      if (!fits) return this.need(stream, lead, peer.nodeId);
      if (id >= copy.asked) copy.asked = 0;
      if (lastOffset > copy.acked) copy.acked = lastOffset;
      if (purgedOffset > copy.purgedOffset) copy.purgedOffset = purgedOffset;
      this.history.leader.commit(stream);
    });
    if (underWay.whole < before || !fits) this.pump(peer.nodeId);
  }

  /** Schedules a full sync of the peer's streams, because frames in flight may have been lost. */
  sessionLost(peer: Peer, streams: Iterable<Stream>): void {
    for (const stream of streams)
      if (stream.lead?.replicaIds.includes(peer.nodeId)) this.need(stream, stream.lead, peer.nodeId);
  }

  /** Discards the pending work for members that have left. */
  viewChanged(): void {
    for (const nodeId of this.needs.keys()) if (!this.history.peers.find(nodeId)) this.needs.delete(nodeId);
  }
}

export interface Sent {
  readonly stream: Stream;
  readonly lead: LeaderState;
  readonly copy: ReplicaProgress;
  /** The replica's last offset after it applies the frame. */
  readonly lastOffset: number;
  /** The purge offset in the frame. */
  readonly purgedOffset: number;
  /** True if the frame starts a full sync. */
  readonly isWhole: boolean;
}

/** The unacknowledged `Replicate` frames of one session. The replica acknowledges them in order, in ranges. */
class InflightQueue {
  /** The number of full syncs in flight. */
  whole = 0;
  private readonly sent = new Fifo<Sent>();
  private firstId = 1;

  /** Adds a frame and returns its ID. */
  add(sent: Sent): number {
    this.sent.push(sent);
    if (sent.isWhole) this.whole++;
    return this.firstId + this.sent.length - 1;
  }

  /**
   * Calls `each` for the frames from `first` to `last`. Earlier unacknowledged frames were dropped by a link limit and
   * are discarded. Frames that `each` sends are never included, even if `last` covers them.
   */
  answered(first: number, last: number, each: (sent: Sent, id: number) => void): void {
    for (let left = this.sent.length; left > 0 && this.firstId <= last; left--) {
      const sent = this.sent.shift()!;
      if (sent.isWhole) this.whole--;
      const id = this.firstId++;
      if (id >= first) each(sent, id);
    }
  }
}
