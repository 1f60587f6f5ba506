/**
 * Who leads which stream: taking one over, and giving it up (docs/history.md "Hand-over"). H1: a new sequencer starts when it is settled
 * and every member's sync mark is its digest: then each earlier sequencer of the view has stopped, and every copy is known. H5: it
 * writes under an epoch of its own.
 */

import type { CoreContext } from '../../context.js';
import type { Epoch, FetchLogResponse, ReplicaState, ReplicaStateEntry, StoredEntry } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import type { History } from '../history.js';
import { continued, isPrefix, type LogRange } from '../position.js';
import { laterDue, type Stream } from '../storage/stream.js';
import type { StreamStore } from '../storage/stream-store.js';
import { LeaderState } from './leader-state.js';

/** A copy that is on its way, in pieces. */
interface PendingFetch {
  readonly peer: Peer;
  readonly session: Session;
  /** Last offset of it that was delivered. */
  readonly delivered: number;
  /** The highest offset of all copies if they have diverged, otherwise null. */
  readonly divergedTop: number | null;
  /** Offset of the first of `entries`, once there is one. */
  first: number;
  readonly entries: StoredEntry[];
}

/** From where a lead goes on. */
interface Beginning {
  readonly root?: ResetReason;
  readonly lastOffset?: number;
  /** Last offset that was delivered. */
  readonly delivered?: number;
  /** This node's own lead until now. */
  readonly before?: LeaderState;
}

/** Why a past cannot be proved. */
type ResetReason = 'diverged' | 'rules';

/** Copies that may be on their way here. */
const MAX_PULLS = 1000;

/** Of the names of all epochs that the process with that boot writes. */
const beginningOf = (boot: number): string => `${boot.toString(36)}-`;

export class Leadership {
  private readonly streams: StreamStore;
  /** How many streams this node leads, and those that it is to lead once it may. */
  leading = 0;
  private readonly waiting = new Set<Stream>();
  /** Copies that are on their way to this node. */
  private readonly pulls = new Map<Stream, PendingFetch>();
  /** Streams that are to be looked at since the view has changed, or a session. */
  private walk: Iterator<string> | null = null;
  private walking = false;
  private lastEpoch = 0;
  private readonly streamsPerTick: number;
  private readonly othersOf = new WeakMap<readonly string[], readonly string[]>();

  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {
    this.streams = history.streams;
    this.streamsPerTick = Math.ceil(context.tuning.walkChannels / 2);
    this.streams.dropped = (stream) => this.close(stream);
  }

  // ── taking over ──

  /** This node's lead of the stream in the present view. */
  leadOf(stream: Stream): LeaderState | null {
    if (stream.checkedViewDigest !== this.history.peers.digest) this.refreshLeadership(stream);
    return stream.lead;
  }

  isMine(stream: Stream): boolean {
    return this.history.replicasOf(stream.name)[0] === this.context.selfId;
  }

  private refreshLeadership(stream: Stream): void {
    stream.checkedViewDigest = this.history.peers.digest;
    this.pulls.delete(stream);
    if (!this.isMine(stream)) return this.close(stream);
    const { lead } = stream;
    if (lead === null) {
      this.waiting.add(stream);
      return this.start(stream);
    }
    this.history.replicator.setReplicas(stream, lead, this.others(stream));
    this.checkRules(stream, lead);
    this.history.leader.commit(stream);
  }

  /** One list for all streams with the same keepers. */
  private others(stream: Stream): readonly string[] {
    const keepers = this.history.replicasOf(stream.name);
    let others = this.othersOf.get(keepers);
    if (others === undefined) {
      others = keepers.filter((nodeId) => nodeId !== this.context.selfId);
      this.othersOf.set(keepers, others);
    }
    return others;
  }

  /** H1: the longest copy is taken, when all are known. */
  start(stream: Stream): void {
    if (!this.waiting.has(stream) || !this.mayStart()) return;
    // Nobody knows of it, and nobody asks for it.
    if (stream.epochHistory.length === 0 && stream.replicaReports === null && stream.waitingForLeader === null) return;
    let best: Stream | ReplicaStateEntry = stream;
    let from: Peer | null = null;
    for (const [peer, have] of stream.replicaReports ?? []) {
      if (!isPrefix(best, have) || (isPrefix(have, best) && best.firstOffset <= have.firstOffset)) continue;
      best = have;
      from = peer;
    }
    const all = [stream, ...(stream.replicaReports?.values() ?? [])];
    const divergedTop = all.every((one) => isPrefix(one, best)) ? null : Math.max(...all.map((one) => one.lastOffset));
    // If the copies have diverged, `best` is the longest one on this node's branch, and its entries are retained.
    if (divergedTop !== null && (from === null || stream.hidden))
      return this.begin(stream, { root: 'diverged', lastOffset: divergedTop });
    const delivered = this.deliveredOf(stream, best);
    if (from === null) return this.begin(stream, { delivered });
    if (!from.session || this.pulls.size >= MAX_PULLS) return;
    this.waiting.delete(stream);
    this.pulls.set(stream, { peer: from, session: from.session, delivered, divergedTop, first: 0, entries: [] });
    from.outbox.sendUnsequenced({ kind: 'fetchLog', channel: stream.name });
  }

  /**
   * Who gave a stream up tells how far it was delivered: its own copy ends there (`giveUp`), and the rest waited for its keepers. Where its
   * last sequencer is gone, all of it counts as delivered.
   */
  private deliveredOf(stream: Stream, best: LogRange): number {
    const { epoch } = best.epochHistory.at(-1) ?? { epoch: '' };
    const isOf = (boot: number, { epochHistory }: LogRange): boolean =>
      epoch.startsWith(beginningOf(boot)) && epochHistory.at(-1)?.epoch === epoch;
    if (isOf(this.context.boot, stream)) return stream.lastOffset;
    for (const [peer, have] of stream.replicaReports ?? []) if (isOf(peer.record.boot, have)) return have.lastOffset;
    // More may have come since its copies were told of.
    return Number.POSITIVE_INFINITY;
  }

  /** Rule H1: returns true once this node knows the cluster and every member has reported its replicas for this view. */
  mayStart(): boolean {
    return this.history.node.gate.knowsMesh() && this.history.peers.isViewSynced();
  }

  /** The longest copy, or a piece of it. */
  onPulled(
    peer: Peer,
    {
      channel,
      epochHistory,
      lastOffset,
      firstOffset: first,
      entries,
      notifyOffset,
      purgedOffset,
      ...rule
    }: FetchLogResponse,
  ): void {
    const stream = this.streams.find(channel);
    const pull = stream && this.pulls.get(stream);
    if (!stream || pull?.peer !== peer || pull.session !== peer.session || stream.lead !== null) return;
    if (epochHistory.length === 0) {
      this.pulls.delete(stream);
      stream.replicaReports?.delete(peer);
      if (stream.replicaReports?.size === 0) stream.replicaReports = null;
      this.waiting.add(stream);
      return this.start(stream);
    }
    if (pull.entries.length === 0) pull.first = first;
    for (const entry of entries) pull.entries.push(entry);
    if (first - 1 + entries.length < lastOffset) return;
    this.pulls.delete(stream);
    const gone = Math.max(stream.purgedOffset, purgedOffset);
    this.streams.resetLog(stream, epochHistory, 0, pull.first);
    this.streams.rule(stream, rule);
    this.streams.store(stream, pull.entries);
    this.streams.remove(stream, gone);
    // This node may have told more, of its own shorter copy.
    stream.notifyOffset = laterDue(notifyOffset, stream.notifyOffset);
    if (pull.divergedTop === null) this.begin(stream, { delivered: pull.delivered });
    else this.begin(stream, { root: 'diverged', lastOffset: Math.max(pull.divergedTop, stream.lastOffset) });
    this.check();
  }

  /** Goes on under an epoch of its own; with `root`, after that offset, under one whose past cannot be proved. */
  private begin(stream: Stream, { root, lastOffset = stream.lastOffset, before, delivered }: Beginning): void {
    this.openEpoch(stream, root, lastOffset);
    for (const { notifyOffset, purgedOffset } of stream.replicaReports?.values() ?? []) {
      stream.notifyOffset = laterDue(stream.notifyOffset, notifyOffset);
      this.streams.remove(stream, purgedOffset);
    }
    const lead = new LeaderState(stream.epochHistory.at(-1)!.epoch, stream.lastOffset);
    if (delivered !== undefined && delivered < lastOffset) this.history.leader.resume(stream, lead, delivered);
    if (stream.lead === null) this.leading++;
    stream.lead = lead;
    this.waiting.delete(stream);
    const others = this.others(stream);
    this.history.replicator.setReplicas(stream, lead, others);
    // Whoever had a copy of what was, and was not yet known to have forgotten it.
    for (const nodeId of before === undefined ? [] : [...before.pendingDrops.keys(), ...before.replicaIds])
      if (!others.includes(nodeId)) this.history.replicator.dropReplica(stream, lead, nodeId);
    this.history.leader.commit(stream);
  }

  private openEpoch(stream: Stream, root: ResetReason | undefined, lastOffset: number): void {
    const differ = this.isLoose(stream);
    const { meter, log, boot } = this.context;
    const isNew = stream.epochHistory.length === 0 && root === undefined;
    const reason = root ?? (!isNew && stream.epochHistory.at(-1)!.unverified !== differ ? 'rules' : null);
    const own: Epoch = {
      epoch: `${beginningOf(boot)}${(++this.lastEpoch).toString(36)}`,
      from: lastOffset + 1,
      unverified: differ,
    };
    // After a partition, the entries of one branch stay readable. They move to the root epoch because every older position, even one
    // in the common prefix, is followed by messages of the discarded branch and must not be reported as recovered.
    if (root === 'diverged' && !stream.hidden) {
      const purgedOffset = Math.max(
        0,
        ...[...(stream.replicaReports?.values() ?? [])].map((have) => have.purgedOffset),
      );
      this.streams.rebase(stream, own, purgedOffset);
    } else if (isNew || reason !== null) this.streams.resetLog(stream, [own], 0, lastOffset + 1);
    else this.appendEpoch(stream, lastOffset, own);
    if (reason !== null) {
      meter.count('history_roots_total', 1, reason);
      log.warn('the past of a channel cannot be proved: its older positions are not recoverable', {
        channel: stream.name,
        reason,
      });
    } else if (!isNew) meter.count('history_handovers_total');
  }

  /** Rule H5: entries after `lastOffset` are written in the new leader's own epoch. */
  appendEpoch(stream: Stream, lastOffset: number, own: Epoch): void {
    stream.epochHistory = continued(stream.epochHistory, lastOffset, own);
  }

  /** While members have different rules, some publish past the stream: what is written now is no proof of anything. */
  private checkRules(stream: Stream, lead: LeaderState): void {
    if (stream.epochHistory.at(-1)!.unverified === this.isLoose(stream)) return;
    this.history.leader.refuse(lead);
    this.begin(stream, { root: 'rules', before: lead });
  }

  private isLoose(stream: Stream): boolean {
    return !stream.hidden && this.history.policyCheck.differs;
  }

  rulesChanged(): void {
    for (const stream of this.streams.awake()) if (stream.lead !== null) this.checkRules(stream, stream.lead);
    this.lookAtAll();
  }

  // ── giving up ──

  /** This node is not the sequencer of that stream any more, or not yet again. */
  close(stream: Stream): void {
    this.waiting.delete(stream);
    this.pulls.delete(stream);
    if (stream.lead !== null) this.stepDown(stream, stream.lead);
    this.history.leader.unpark(stream);
  }

  /**
   * What not all keepers are known to have was delivered to nobody, and is no part of the past: a node that stood still finds a pile of
   * it, while another one wrote on in its place.
   */
  private stepDown(stream: Stream, lead: LeaderState): void {
    stream.lead = null;
    this.leading--;
    this.history.leader.refuse(lead);
    if (stream.lastOffset > lead.committed)
      this.streams.resetLog(stream, stream.epochHistory, lead.committed, lead.committed + 1);
  }

  // ── what others hold ──

  onHave(peer: Peer, { entries }: ReplicaState): void {
    for (const have of entries) {
      const stream = this.streams.get(have.channel);
      stream.replicaReports ??= new Map();
      stream.replicaReports.set(peer, have);
      const lead = this.leadOf(stream);
      if (lead !== null) this.reconcileReport(stream, lead, peer, have);
    }
  }

  /** A copy turns up while this node leads: it is a part of this one, or it goes on from it, or both sides of a partition wrote. */
  private reconcileReport(stream: Stream, lead: LeaderState, peer: Peer, have: ReplicaStateEntry): void {
    if (isPrefix(have, stream)) {
      stream.notifyOffset = laterDue(stream.notifyOffset, have.notifyOffset);
      if (have.purgedOffset > stream.purgedOffset) this.history.leader.remove(stream, lead, have.purgedOffset);
      if (!lead.replicaIds.includes(peer.nodeId)) this.history.replicator.dropReplica(stream, lead, peer.nodeId);
      return;
    }
    this.stepDown(stream, lead);
    if (!isPrefix(stream, have)) {
      const lastOffset = Math.max(stream.lastOffset, have.lastOffset);
      return this.begin(stream, { root: 'diverged', lastOffset, before: lead });
    }
    this.waiting.add(stream);
    this.start(stream);
  }

  /** What that peer told before is over: it announces a view anew, or its session is lost. */
  forgetHaves(peer: Peer): void {
    for (const stream of this.streams.awake()) {
      if (!stream.replicaReports?.delete(peer)) continue;
      if (stream.replicaReports.size === 0) stream.replicaReports = null;
      this.streams.release(stream);
    }
  }

  sessionLost(peer: Peer): void {
    this.forgetHaves(peer);
    for (const [stream, pull] of [...this.pulls]) {
      if (pull.peer !== peer) continue;
      this.pulls.delete(stream);
      this.waiting.add(stream);
    }
    this.history.replicator.sessionLost(peer, this.streams.awake());
    this.lookAtAll();
  }

  /** Another sync mark has come, or this node is settled. */
  check(): void {
    if (this.waiting.size === 0 || !this.mayStart()) return;
    let left = this.streamsPerTick;
    for (const stream of [...this.waiting]) {
      if (this.pulls.size >= MAX_PULLS) return;
      if (left-- === 0) return void this.context.clock.after(0, () => this.check());
      if (stream.checkedViewDigest === this.history.peers.digest) this.start(stream);
      else this.refreshLeadership(stream);
    }
  }

  /** Every stream is looked at again: at once when somebody asks for it, and the others one after the other. */
  viewChanged(): void {
    this.history.replicator.viewChanged();
    this.lookAtAll();
  }

  /** What sleeps is looked at when it wakes. */
  private lookAtAll(): void {
    this.streams.sleepers.newEra();
    this.walk = this.streams.names().values();
    if (!this.walking) this.step();
  }

  private step(): void {
    this.walking = false;
    for (let left = this.streamsPerTick; left > 0 && this.walk !== null; left--) {
      const next = this.walk.next();
      const stream = next.done ? undefined : this.streams.find(next.value);
      if (next.done) this.walk = null;
      else if (stream !== undefined) {
        this.leadOf(stream);
        this.streams.release(stream);
      }
    }
    if (this.walk === null) return;
    this.walking = true;
    this.context.clock.after(0, () => this.step());
  }
}
