/**
 * Leadership transfer: taking over streams and stepping down. See docs/internals/history.md.
 *
 * - Rule H1: a new leader starts only after its view is acknowledged and every member has sent its sync barrier for
 *   that view and reported its log. By then every earlier leader in the view has stopped. An active stream requests its
 *   reports, and idle streams wait until all reports have arrived.
 * - Rule H5: a new leader writes in its own epoch.
 */

import { invariant } from '../../../errors.js';
import type { CoreContext } from '../../context.js';
import type { Epoch, FetchLogResponse, ReplicaState, ReplicaStateEntry, StoredEntry } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import { LeaderState } from '../log/leader-state.js';
import { continued, isPrefix, type LogRange } from '../log/position.js';
import { laterNotifyOffset, type Stream } from '../log/stream.js';
import { BranchChoice, isUnusedBeside } from './branch-choice.js';
import { DiscardedLogs } from './discarded-logs.js';
import { FetchRequests, isLastFrame } from './fetch-requests.js';
import type { MemoryGroup } from './memory-group.js';
import type { StreamStore } from './stream-store.js';
import { TRANSFER_COST } from './transfer-pacer.js';

/** A log that is being fetched, possibly in several frames. */
interface PendingFetch {
  readonly peer: Peer;
  readonly session: Session;
  /** The last offset that the previous leader delivered. */
  readonly delivered: number;
  /** The highest offset of all logs if they have diverged, otherwise null. */
  readonly divergedOffset: number | null;
  /** The number of entries in the reported log. */
  readonly expectedEntries: number;
  readonly createdAt: number;
  /** The offset of the first of `entries`. */
  first: number;
  readonly entries: StoredEntry[];
}

/** Describes where a new epoch starts. */
interface EpochStart {
  readonly reset?: ResetReason;
  readonly lastOffset?: number;
  /** The last offset that the previous leader delivered. */
  readonly delivered?: number;
  /** This node's previous leader state for the stream. */
  readonly before?: LeaderState;
}

/** Why a history is reset: the logs diverged, or the members' policies differ. */
type ResetReason = 'diverged' | 'rules';

const RESET_CAUSES: Readonly<Record<ResetReason, string>> = {
  diverged: "the channel's replicas had conflicting histories, for example after a network partition",
  rules: 'the history settings changed or differ between nodes, so some publishes may not have been stored',
};

/** The maximum number of concurrent log fetches. */
const MAX_FETCHES = 1000;
/**
 * No idle stream is fetched while the fetches in progress reach either limit, because the responses would delay appends
 * on the data lane.
 */
const IDLE_FETCHES = 128;
const IDLE_FETCH_ENTRIES = 2048;

/** Returns the prefix shared by all epochs of the process with that instance ID. */
const epochPrefixOf = (boot: number): string => `${boot.toString(36)}-`;

export class Leadership {
  private readonly streams: StreamStore;
  /** The number of streams that this node leads. */
  leading = 0;
  /** The streams to take over. The active ones among them are also in `waitingActive`. */
  private readonly waiting = new Set<Stream>();
  private readonly waitingActive = new Set<Stream>();
  private readonly fetches = new Map<Stream, PendingFetch>();
  private readonly requests = new FetchRequests();
  /** The streams that remain to be checked after a view or session change, in reverse. Null until the scan starts. */
  private unchecked: string[] | null = [];
  private uncheckedActive: Stream[] = [];
  private readonly discarded = new DiscardedLogs();
  private readonly branches: BranchChoice;
  private lastEpoch = 0;
  private readonly othersOf = new WeakMap<readonly string[], readonly string[]>();

  constructor(
    private readonly context: CoreContext,
    private readonly group: MemoryGroup,
  ) {
    this.streams = group.streams;
    this.branches = new BranchChoice(context);
  }

  // ── taking over ──

  /** Returns the leader state if this node leads the stream in the current view, otherwise null. */
  leaderStateOf(stream: Stream): LeaderState | null {
    if (stream.checkedViewDigest !== this.group.peers.digest) this.refreshLeadership(stream);
    return stream.leaderState;
  }

  isAssigned(stream: Stream): boolean {
    return this.group.replicasOf(stream.name)[0] === this.context.selfId;
  }

  private refreshLeadership(stream: Stream): void {
    stream.checkedViewDigest = this.group.peers.digest;
    this.fetches.delete(stream);
    if (!this.isAssigned(stream)) return this.resign(stream);
    const { leaderState } = stream;
    if (leaderState === null) {
      this.waiting.add(stream);
      return this.start(stream);
    }
    this.group.replicator.setReplicas(stream, leaderState, this.others(stream));
    this.checkRules(stream, leaderState);
    this.group.leader.commit(stream);
  }

  /** Returns the IDs of the stream's replicas other than this node. Streams with the same replicas share one array. */
  private others(stream: Stream): readonly string[] {
    const replicas = this.group.replicasOf(stream.name);
    let others = this.othersOf.get(replicas);
    if (others === undefined) {
      others = replicas.filter((nodeId) => nodeId !== this.context.selfId);
      this.othersOf.set(replicas, others);
    }
    return others;
  }

  /**
   * Takes over the stream from the longest log, once all logs have been reported (rule H1). Also called when the first
   * request starts waiting for the stream.
   */
  start(stream: Stream): void {
    if (stream.leaderState !== null) return this.group.replicator.expedite(stream, stream.leaderState);
    if (!this.waiting.has(stream)) return;
    if (stream.isActive) this.waitingActive.add(stream);
    if (!this.mayStart(stream)) return;
    // No node has a log, and no request is waiting.
    if (stream.epochHistory.length === 0 && stream.replicaReports === null && stream.waitingForLeader === null) return;
    const reports = [...(stream.replicaReports ?? [])].filter(([, report]) => !this.discarded.includes(stream, report));
    const logs = reports.map(([, report]) => report);
    const unreported = this.others(stream).filter((id) => !reports.some(([{ nodeId }]) => nodeId === id)).length;
    const { best, hasDiverged } = this.branches.choose(stream, logs, unreported);
    const from = reports.find(([, report]) => report === best)?.[0] ?? null;
    const divergedOffset = hasDiverged ? Math.max(stream.lastOffset, ...logs.map((log) => log.lastOffset)) : null;
    // If the logs have diverged, the entries of `best` are retained.
    if (divergedOffset !== null && (from === null || stream.isInternal))
      return this.begin(stream, { reset: 'diverged', lastOffset: divergedOffset });
    const delivered = this.deliveredOf(stream, best);
    if (from === null) return this.begin(stream, { delivered });
    if (!from.session || !this.mayFetch(stream.isActive)) return;
    this.stopWaiting(stream);
    const expectedEntries = best.lastOffset - best.firstOffset + 1;
    const { session } = from;
    this.fetches.set(stream, {
      peer: from,
      session,
      delivered,
      divergedOffset,
      expectedEntries,
      createdAt: best.createdAt ?? this.context.clock.now(),
      first: 0,
      entries: [],
    });
    this.requests.sent(session, stream.name);
    from.outbox.sendUnsequenced({ kind: 'fetchLog', channel: stream.name });
  }

  private mayFetch(isActive: boolean): boolean {
    if (isActive) return this.fetches.size < MAX_FETCHES;
    if (this.fetches.size >= IDLE_FETCHES) return false;
    let entries = 0;
    for (const { expectedEntries } of this.fetches.values()) entries += expectedEntries;
    return entries < IDLE_FETCH_ENTRIES;
  }

  private stopWaiting(stream: Stream): void {
    this.waiting.delete(stream);
    this.waitingActive.delete(stream);
  }

  /**
   * Returns the last offset that the previous leader delivered. A leader truncates its log to that offset in
   * `stepDown`, so it is the last offset of the log that it reports. If the previous leader is gone, all entries count
   * as delivered.
   */
  private deliveredOf(stream: Stream, best: LogRange): number {
    const { epoch } = best.epochHistory.at(-1) ?? { epoch: '' };
    const isOf = (boot: number, { epochHistory }: LogRange): boolean =>
      epoch.startsWith(epochPrefixOf(boot)) && epochHistory.at(-1)?.epoch === epoch;
    if (isOf(this.context.boot, stream)) return stream.lastOffset;
    for (const [peer, report] of stream.replicaReports ?? [])
      if (isOf(peer.record.boot, report)) return report.lastOffset;
    // The log may have grown since it was reported, so no finite offset is safe.
    return Number.POSITIVE_INFINITY;
  }

  /** Rule H1: returns true once every member has reported its log of the stream for this view. */
  mayStart(stream: Stream): boolean {
    const { reports } = this.group;
    return this.isViewSynced() && (stream.isActive ? reports.require(stream.name) : reports.isComplete);
  }

  private isViewSynced(): boolean {
    return this.group.host.gate.knowsMesh() && this.group.peers.isViewSynced();
  }

  /** Handles one frame of a fetched log, and takes over the stream after the last frame. */
  onFetchLogResponse(peer: Peer, frame: FetchLogResponse): void {
    if (peer.session === null || !this.requests.received(peer.session, frame)) return;
    const { channel, epochHistory, firstOffset, entries, size, ttlMs, notifyOffset, purgedOffset } = frame;
    const stream = this.streams.find(channel);
    const pending = stream && this.fetches.get(stream);
    if (!stream || pending?.peer !== peer || pending.session !== peer.session || stream.leaderState !== null) return;
    // Start further fetches at the end of the tick.
    this.group.host.flusher.checkSoon();
    if (epochHistory.length === 0) {
      this.fetches.delete(stream);
      stream.replicaReports?.delete(peer);
      if (stream.replicaReports?.size === 0) stream.replicaReports = null;
      this.waiting.add(stream);
      return this.start(stream);
    }
    if (pending.entries.length === 0) pending.first = firstOffset;
    for (const entry of entries) pending.entries.push(entry);
    if (!isLastFrame(frame)) return;
    this.fetches.delete(stream);
    const isOtherBranch = pending.divergedOffset !== null && this.streams.maps.has(channel);
    const purgeUpTo = Math.max(isOtherBranch ? 0 : stream.purgedOffset, purgedOffset);
    stream.createdAt = pending.createdAt;
    this.streams.resetLog(stream, epochHistory, 0, pending.first);
    this.streams.applyRule(stream, { size, ttlMs });
    this.streams.store(stream, pending.entries);
    this.streams.remove(stream, purgeUpTo);
    // This node's shorter log may have a later notification offset.
    stream.notifyOffset = laterNotifyOffset(notifyOffset, stream.notifyOffset);
    if (pending.divergedOffset === null) this.begin(stream, { delivered: pending.delivered });
    else this.begin(stream, { reset: 'diverged', lastOffset: Math.max(pending.divergedOffset, stream.lastOffset) });
  }

  /** Starts leading in a new epoch. With `reset`, the epoch starts a new epoch history after `lastOffset`. */
  private begin(stream: Stream, { reset, lastOffset = stream.lastOffset, before, delivered }: EpochStart): void {
    this.openEpoch(stream, reset, lastOffset);
    for (const { notifyOffset, purgedOffset } of stream.replicaReports?.values() ?? []) {
      stream.notifyOffset = laterNotifyOffset(stream.notifyOffset, notifyOffset);
      this.streams.remove(stream, purgedOffset);
    }
    const leaderState = new LeaderState(stream.epochHistory.at(-1)!.epoch, stream.lastOffset);
    if (delivered !== undefined && delivered < lastOffset)
      this.group.leader.resume(leaderState, stream.log.from(delivered + 1));
    if (stream.leaderState === null) this.leading++;
    stream.leaderState = leaderState;
    this.stopWaiting(stream);
    const others = this.others(stream);
    this.group.replicator.setReplicas(stream, leaderState, others);
    // Nodes that were replicas under the previous leader state, but no longer are, must still drop their logs.
    for (const nodeId of before === undefined ? [] : [...before.pendingDrops, ...before.replicaIds])
      if (!others.includes(nodeId)) this.group.replicator.dropReplica(stream, leaderState, nodeId);
    // Accept the parked publishes now. Otherwise later ones would overtake them and be refused.
    this.group.leader.unpark(stream);
    this.group.leader.commit(stream);
  }

  /** Adds an epoch of this node to the stream's epoch history, or replaces that history with one. */
  openEpoch(stream: Stream, reset: ResetReason | undefined, lastOffset: number): void {
    const unverified = this.group.rulesDiffer(stream);
    const { meter, log, boot } = this.context;
    const isNew = stream.epochHistory.length === 0 && reset === undefined;
    const reason = reset ?? (!isNew && stream.epochHistory.at(-1)!.unverified !== unverified ? 'rules' : null);
    if (isNew) stream.createdAt = this.context.clock.now();
    // History can be enabled after the last view change.
    if (this.lastEpoch === 0) this.branches.viewChanged(this.group.peers.inView);
    const own: Epoch = {
      epoch: `${epochPrefixOf(boot)}${(++this.lastEpoch).toString(36)}`,
      from: lastOffset + 1,
      unverified,
    };
    if (reason !== null) this.discarded.add(stream, own);
    // After a partition, the entries of one branch stay readable, but they move to the new epoch. Recovery from any
    // older position, even one in the common prefix, must fail, because it would miss the messages of the discarded
    // branch.
    if (reset === 'diverged' && !stream.isInternal) {
      // A map needs its own last snapshot, wherever the other branch had one.
      const reports = this.streams.maps.has(stream.name) ? [] : [...(stream.replicaReports?.values() ?? [])];
      this.streams.rebase(stream, own, Math.max(0, ...reports.map((report) => report.purgedOffset)));
    } else if (isNew || reason !== null) this.streams.resetLog(stream, [own], 0, lastOffset + 1);
    else this.appendEpoch(stream, lastOffset, own);
    if (reason !== null) {
      meter.count('history_roots_total', 1, reason);
      log.warn('channel history was reset; clients cannot recover from earlier positions', {
        channel: stream.name,
        reason,
        why: RESET_CAUSES[reason],
      });
    } else if (!isNew) meter.count('history_handovers_total');
  }

  /** Rule H5: entries after `lastOffset` are written in the new leader's own epoch. */
  appendEpoch(stream: Stream, lastOffset: number, own: Epoch): void {
    // Presence and maps rewrite their snapshots instead of keeping old epochs.
    const hasSnapshots = stream.isInternal || this.streams.maps.has(stream.name);
    stream.epochHistory = continued(stream.epochHistory, lastOffset, own, hasSnapshots ? own.from : stream.firstOffset);
  }

  /**
   * Resets the history when a policy mismatch starts or ends, because publishes may bypass the leader during a
   * mismatch.
   */
  private checkRules(stream: Stream, leaderState: LeaderState): void {
    if (stream.epochHistory.at(-1)!.unverified === this.group.rulesDiffer(stream)) return;
    this.group.leader.refuse(leaderState);
    this.begin(stream, { reset: 'rules', before: leaderState });
  }

  rulesChanged(): void {
    for (const stream of this.streams.awake())
      if (stream.leaderState !== null) this.checkRules(stream, stream.leaderState);
    this.recheckAll();
  }

  // ── stepping down ──

  /**
   * Gives up the stream outside a leadership check. The last check becomes invalid, because its view can return: a
   * joining member and a leaving one result in the same digest.
   */
  close(stream: Stream): void {
    stream.checkedViewDigest = '';
    this.resign(stream);
  }

  /** Stops leading the stream or waiting to lead it, and retries the parked requests. */
  private resign(stream: Stream): void {
    this.stopWaiting(stream);
    this.fetches.delete(stream);
    if (stream.leaderState !== null) this.stepDown(stream, stream.leaderState);
    this.group.leader.unpark(stream);
  }

  /**
   * Steps down and truncates the uncommitted entries, which were never delivered. Otherwise, the entries that a stalled
   * leader accepted after its replacement would look like a diverged log.
   */
  private stepDown(stream: Stream, leaderState: LeaderState): void {
    // Expiry and eviction delete the whole log before its leader steps down.
    const isDeleted = stream.epochHistory.length === 0;
    invariant(isDeleted || stream.lastOffset >= leaderState.committed, 'a leader never drops a committed entry');
    stream.leaderState = null;
    this.leading--;
    this.group.leader.refuse(leaderState);
    if (stream.lastOffset > leaderState.committed)
      this.streams.resetLog(stream, stream.epochHistory, leaderState.committed, leaderState.committed + 1);
  }

  // ── replica reports ──

  onReplicaState(peer: Peer, { entries }: ReplicaState): void {
    this.group.pacer.spend(entries.length * TRANSFER_COST.report);
    for (const report of entries) {
      const stream = this.streams.get(report.channel);
      stream.replicaReports ??= new Map();
      const createdAt = report.logAgeMs > 0 ? this.context.clock.now() - report.logAgeMs : null;
      stream.replicaReports.set(peer, { ...report, createdAt });
      const leaderState = this.leaderStateOf(stream);
      if (leaderState !== null) this.reconcileReport(stream, leaderState, peer, report);
    }
  }

  /**
   * Handles a log that is reported while this node leads. The log is a prefix of the leader's, extends it, or diverged
   * from it in a partition.
   */
  private reconcileReport(stream: Stream, leaderState: LeaderState, peer: Peer, report: ReplicaStateEntry): void {
    const isUnused = !stream.isInternal && isUnusedBeside(report, stream);
    if (isPrefix(report, stream) || isUnused || this.discarded.includes(stream, report)) {
      stream.notifyOffset = laterNotifyOffset(stream.notifyOffset, report.notifyOffset);
      if (report.purgedOffset > stream.purgedOffset && !this.streams.maps.has(stream.name))
        this.group.leader.remove(stream, leaderState, report.purgedOffset);
      if (!leaderState.replicaIds.includes(peer.nodeId))
        this.group.replicator.dropReplica(stream, leaderState, peer.nodeId);
      return;
    }
    // Repeat the takeover, which waits for all logs (rule H1). Other members may hold the same branch, and each of
    // them would cause another reset if it reported that branch after this one.
    this.stepDown(stream, leaderState);
    this.waiting.add(stream);
    this.start(stream);
  }

  /** Discards the peer's reports when it announces a new view or its session is lost. */
  clearReports(peer: Peer): void {
    for (const stream of this.streams.awake()) {
      if (!stream.replicaReports?.delete(peer)) continue;
      // Rule H4: without the report, the takeover would not tell a former replica to drop its log.
      if (!this.others(stream).includes(peer.nodeId)) this.cancelFetch(stream);
      if (stream.replicaReports.size === 0) stream.replicaReports = null;
      this.streams.release(stream);
    }
  }

  sessionLost(peer: Peer): void {
    this.clearReports(peer);
    this.cancelFetches(peer);
    this.group.replicator.sessionLost(peer, this.streams.awake());
    this.recheckAll();
  }

  /** Cancels the fetches from one peer, or from all peers if `only` is null. Their streams wait again. */
  private cancelFetches(only: Peer | null): void {
    for (const [stream, { peer }] of this.fetches) if (only === null || peer === only) this.cancelFetch(stream);
  }

  private cancelFetch(stream: Stream): void {
    if (!this.fetches.delete(stream)) return;
    this.waiting.add(stream);
    if (stream.isActive) this.waitingActive.add(stream);
  }

  /**
   * Starts the waiting takeovers, active streams first. Called when the view is acknowledged, and when a sync barrier,
   * requested reports or a fetched log arrive.
   */
  check(): void {
    if (this.waiting.size === 0 || !this.isViewSynced()) return;
    for (const stream of this.waitingActive) {
      if (!this.mayFetch(true)) return;
      this.retry(stream);
    }
    const { reports, pacer } = this.group;
    if (!reports.isComplete) return;
    for (const stream of this.waiting) {
      if (pacer.isPaused || !this.mayFetch(false)) return;
      pacer.spend(TRANSFER_COST.takeover);
      this.retry(stream);
    }
  }

  private retry(stream: Stream): void {
    if (stream.checkedViewDigest === this.group.peers.digest) this.start(stream);
    else this.refreshLeadership(stream);
    this.streams.release(stream);
  }

  /**
   * Rechecks the leadership of all streams in the background. A stream that is accessed before the scan reaches it is
   * checked on access.
   */
  viewChanged(): void {
    this.branches.viewChanged(this.group.peers.inView);
    this.group.replicator.viewChanged();
    this.cancelFetches(null);
    this.recheckAll();
  }

  /** Starts a scan of all streams, active ones first. Packed streams are rechecked when they are unpacked. */
  private recheckAll(): void {
    this.streams.packer.invalidateReplicaSets();
    this.unchecked = null;
    const isScheduled = this.uncheckedActive.length > 0;
    this.uncheckedActive = this.streams.awake().filter(({ isActive }) => isActive);
    if (!isScheduled) this.scanActive();
    this.scan();
  }

  /** Checks the active streams in batches, without the pauses that apply to idle streams. */
  private scanActive(): void {
    const batch = this.uncheckedActive.splice(0, Math.ceil(this.context.tuning.walkChannels / 8));
    if (this.uncheckedActive.length > 0) this.context.clock.after(0, () => this.scanActive());
    for (const { name } of batch) this.recheck(name);
  }

  /** Continues the scan until the transfer is paused. */
  scan(): void {
    const { pacer } = this.group;
    while (!pacer.isPaused) {
      this.unchecked ??= this.streams.names().reverse();
      const name = this.unchecked.pop();
      if (name === undefined) return;
      const isUpToDate = this.streams.isPackedUpToDate(name);
      pacer.spend(isUpToDate ? TRANSFER_COST.lookup : TRANSFER_COST.check);
      if (!isUpToDate) this.recheck(name);
    }
  }

  private recheck(name: string): void {
    const stream = this.streams.find(name);
    if (stream === undefined) return;
    this.leaderStateOf(stream);
    this.streams.release(stream);
  }
}
