/**
 * Leadership transfer: taking over streams and stepping down. See docs/internals/history.md.
 *
 * - Rule H1: a new leader starts only after its view is acknowledged and every member has sent its sync barrier for
 *   that view. By then every earlier leader in the view has stopped and every log has been reported.
 * - Rule H5: a new leader writes in its own epoch.
 */

import type { CoreContext } from '../../context.js';
import type { Epoch, FetchLogResponse, ReplicaState, ReplicaStateEntry, StoredEntry } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import type { History } from '../history.js';
import { continued, isPrefix, type LogRange } from '../position.js';
import { laterDue, type Stream } from '../storage/stream.js';
import type { StreamStore } from '../storage/stream-store.js';
import { LeaderState } from './leader-state.js';

/** A log that is being fetched, possibly in several frames. */
interface PendingFetch {
  readonly peer: Peer;
  readonly session: Session;
  /** The last offset that the previous leader delivered. */
  readonly delivered: number;
  /** The highest offset of all copies if they have diverged, otherwise null. */
  readonly divergedTop: number | null;
  /** The offset of the first of `entries`. */
  first: number;
  readonly entries: StoredEntry[];
}

/** Describes where a new epoch starts. */
interface Beginning {
  readonly root?: ResetReason;
  readonly lastOffset?: number;
  /** The last offset that the previous leader delivered. */
  readonly delivered?: number;
  /** This node's previous leader state for the stream. */
  readonly before?: LeaderState;
}

/** Why a history is reset: the logs diverged, or the members' policies differ. */
type ResetReason = 'diverged' | 'rules';

/** The maximum number of concurrent log fetches. */
const MAX_PULLS = 1000;

/** Returns the prefix shared by all epochs of the process with that instance ID. */
const beginningOf = (boot: number): string => `${boot.toString(36)}-`;

export class Leadership {
  private readonly streams: StreamStore;
  /** The number of streams that this node leads. `waiting` holds the streams that it has yet to take over. */
  leading = 0;
  private readonly waiting = new Set<Stream>();
  private readonly pulls = new Map<Stream, PendingFetch>();
  /** The streams that remain to be checked after a view or session change. */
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

  /** Returns the leader state if this node leads the stream in the current view, otherwise null. */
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

  /** Returns the other replicas. Streams with the same replicas share one array. */
  private others(stream: Stream): readonly string[] {
    const keepers = this.history.replicasOf(stream.name);
    let others = this.othersOf.get(keepers);
    if (others === undefined) {
      others = keepers.filter((nodeId) => nodeId !== this.context.selfId);
      this.othersOf.set(keepers, others);
    }
    return others;
  }

  /** Takes over the stream from the longest log, once all logs have been reported (rule H1). */
  start(stream: Stream): void {
    if (!this.waiting.has(stream) || !this.mayStart()) return;
    // No node has a log, and no request is waiting.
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
   * Returns the last offset that the previous leader delivered. A leader truncates its log to that offset in
   * `stepDown`, so its report shows it. If the previous leader is gone, all entries count as delivered.
   */
  private deliveredOf(stream: Stream, best: LogRange): number {
    const { epoch } = best.epochHistory.at(-1) ?? { epoch: '' };
    const isOf = (boot: number, { epochHistory }: LogRange): boolean =>
      epoch.startsWith(beginningOf(boot)) && epochHistory.at(-1)?.epoch === epoch;
    if (isOf(this.context.boot, stream)) return stream.lastOffset;
    for (const [peer, have] of stream.replicaReports ?? []) if (isOf(peer.record.boot, have)) return have.lastOffset;
    // The log may have grown since it was reported, so no finite offset is safe.
    return Number.POSITIVE_INFINITY;
  }

  /** Rule H1: returns true once this node knows the cluster and every member has reported its replicas for this view. */
  mayStart(): boolean {
    return this.history.node.gate.knowsMesh() && this.history.peers.isViewSynced();
  }

  /** Handles one frame of a fetched log, and takes over the stream after the last frame. */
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
    // This node's shorter log may have a later notification offset.
    stream.notifyOffset = laterDue(notifyOffset, stream.notifyOffset);
    if (pull.divergedTop === null) this.begin(stream, { delivered: pull.delivered });
    else this.begin(stream, { root: 'diverged', lastOffset: Math.max(pull.divergedTop, stream.lastOffset) });
    this.check();
  }

  /** Starts leading in a new epoch. With `reset`, the epoch starts a new epoch history after `lastOffset`. */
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
    // Former replicas of the previous leader state must still drop their logs.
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
      log.warn('channel history was reset; clients cannot recover from earlier positions', {
        channel: stream.name,
        reason,
      });
    } else if (!isNew) meter.count('history_handovers_total');
  }

  /** Rule H5: entries after `lastOffset` are written in the new leader's own epoch. */
  appendEpoch(stream: Stream, lastOffset: number, own: Epoch): void {
    stream.epochHistory = continued(stream.epochHistory, lastOffset, own);
  }

  /**
   * Resets the history when a policy mismatch starts or ends, because publishes may bypass the leader during a
   * mismatch.
   */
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

  // ── stepping down ──

  /** Stops leading the stream or waiting to lead it, and retries the parked requests. */
  close(stream: Stream): void {
    this.waiting.delete(stream);
    this.pulls.delete(stream);
    if (stream.lead !== null) this.stepDown(stream, stream.lead);
    this.history.leader.unpark(stream);
  }

  /**
   * Steps down and truncates the uncommitted entries, which were never delivered. Otherwise, the entries that a stalled
   * leader accepted after its replacement would look like a diverged log.
   */
  private stepDown(stream: Stream, lead: LeaderState): void {
    stream.lead = null;
    this.leading--;
    this.history.leader.refuse(lead);
    if (stream.lastOffset > lead.committed)
      this.streams.resetLog(stream, stream.epochHistory, lead.committed, lead.committed + 1);
  }

  // ── replica reports ──

  onHave(peer: Peer, { entries }: ReplicaState): void {
    for (const have of entries) {
      const stream = this.streams.get(have.channel);
      stream.replicaReports ??= new Map();
      stream.replicaReports.set(peer, have);
      const lead = this.leadOf(stream);
      if (lead !== null) this.reconcileReport(stream, lead, peer, have);
    }
  }

  /**
   * Handles a log that is reported while this node leads. The log is a prefix of the leader's, extends it, or diverged
   * from it in a partition.
   */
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

  /** Discards the peer's reports when it announces a new view or its session is lost. */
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

  /** Starts the waiting takeovers. Called when a sync barrier arrives or the view is acknowledged. */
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

  /**
   * Rechecks the leadership of all streams in the background. A stream that is accessed earlier is checked immediately.
   */
  viewChanged(): void {
    this.history.replicator.viewChanged();
    this.lookAtAll();
  }

  /** Starts a scan of all streams. Packed streams are rechecked when they are unpacked. */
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
