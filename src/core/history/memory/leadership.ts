/**
 * Leadership transfer: taking over logs and stepping down. See docs/internals/history.md.
 *
 * - Rule H1: a new leader starts only after its view is acknowledged and every member has sent its sync barrier for
 *   that view and reported its log. By then every earlier leader in the view has stopped. An active log requests its
 *   reports, and idle logs wait until all reports have arrived.
 * - Rule H5: a new leader writes in its own epoch.
 */

import { invariant } from '../../../errors.js';
import type { CoreContext } from '../../context.js';
import type { Epoch, FetchLogResponse, ReplicaState, ReplicaStateEntry, StoredEntry } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import { type ChannelLog, laterNotifyOffset } from '../log/channel-log.js';
import { LeaderState } from '../log/leader-state.js';
import { continued, epochIndex, isPrefix, type LogRange } from '../log/position.js';
import { BranchChoice, isUnusedBeside, originOf } from './branch-choice.js';
import { DiscardedLogs } from './discarded-logs.js';
import { FetchRequests, isLastFrame } from './fetch-requests.js';
import type { LogStore } from './log-store.js';
import type { MemoryGroup } from './memory-group.js';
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
  readonly droppedOrigin: string;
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
  /** This node's previous leader state for the log. */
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
 * No idle log is fetched while the fetches in progress reach either limit, because the responses would delay appends
 * on the data lane.
 */
const IDLE_FETCHES = 128;
const IDLE_FETCH_ENTRIES = 2048;

/** Returns the prefix shared by all epochs of the process with that instance ID. */
const epochPrefixOf = (boot: number): string => `${boot.toString(36)}-`;

export class Leadership {
  private readonly logs: LogStore;
  /** The number of logs that this node leads. */
  leading = 0;
  /** The logs to take over. The active ones among them are also in `waitingActive`. */
  private readonly waiting = new Set<ChannelLog>();
  private readonly waitingActive = new Set<ChannelLog>();
  private readonly fetches = new Map<ChannelLog, PendingFetch>();
  private readonly requests = new FetchRequests();
  /** The logs that remain to be checked after a view or session change, in reverse. Null until the scan starts. */
  private unchecked: string[] | null = [];
  private uncheckedActive: ChannelLog[] = [];
  /**
   * The channels that had a second leader during a partition. That leader's subscribers have missed this node's messages, so
   * this node must announce each channel's position to them.
   */
  private readonly unannounced = new Set<string>();
  private readonly discarded = new DiscardedLogs();
  private readonly branches: BranchChoice;
  private lastEpoch = 0;
  private readonly othersOf = new WeakMap<readonly string[], readonly string[]>();

  constructor(
    private readonly context: CoreContext,
    private readonly group: MemoryGroup,
  ) {
    this.logs = group.logs;
    this.branches = new BranchChoice(context);
  }

  // ── taking over ──

  /** Returns the leader state if this node leads the log in the current view, otherwise null. */
  leaderStateOf(channelLog: ChannelLog): LeaderState | null {
    if (channelLog.checkedViewDigest !== this.group.peers.digest) this.refreshLeadership(channelLog);
    return channelLog.leaderState;
  }

  isAssigned(channelLog: ChannelLog): boolean {
    return this.group.replicasOf(channelLog.name)[0] === this.context.selfId;
  }

  private refreshLeadership(channelLog: ChannelLog): void {
    channelLog.checkedViewDigest = this.group.peers.digest;
    this.fetches.delete(channelLog);
    if (!this.isAssigned(channelLog)) return this.resign(channelLog);
    const { leaderState } = channelLog;
    if (leaderState === null) {
      this.waiting.add(channelLog);
      return this.start(channelLog);
    }
    this.group.replicator.setReplicas(channelLog, leaderState, this.others(channelLog));
    this.checkRules(channelLog, leaderState);
    this.group.leader.commit(channelLog);
  }

  /** Returns the IDs of the log's replicas other than this node. Logs with the same replicas share one array. */
  private others(channelLog: ChannelLog): readonly string[] {
    const replicas = this.group.replicasOf(channelLog.name);
    let others = this.othersOf.get(replicas);
    if (others === undefined) {
      others = replicas.filter((nodeId) => nodeId !== this.context.selfId);
      this.othersOf.set(replicas, others);
    }
    return others;
  }

  /**
   * Takes over the channel from its longest log, once all logs have been reported (rule H1). Also called when the first
   * request starts waiting for the log.
   */
  start(channelLog: ChannelLog): void {
    if (channelLog.leaderState !== null) return this.group.replicator.expedite(channelLog, channelLog.leaderState);
    if (!this.waiting.has(channelLog)) return;
    if (channelLog.isActive) this.waitingActive.add(channelLog);
    if (!this.mayStart(channelLog)) return;
    // No node has a log, and no request is waiting.
    if (
      channelLog.epochHistory.length === 0 &&
      channelLog.replicaReports === null &&
      channelLog.waitingForLeader === null
    )
      return;
    const reports = [...(channelLog.replicaReports ?? [])].filter(
      ([, report]) => !this.discarded.includes(channelLog, report),
    );
    const logs = reports.map(([, report]) => report);
    const unreported = this.others(channelLog).filter((id) => !reports.some(([{ nodeId }]) => nodeId === id)).length;
    const { best, hasDiverged } = this.branches.choose(channelLog, logs, unreported);
    const from = reports.find(([, report]) => report === best)?.[0] ?? null;
    const divergedOffset = hasDiverged ? Math.max(channelLog.lastOffset, ...logs.map((log) => log.lastOffset)) : null;
    // If the logs have diverged, the entries of `best` are retained.
    if (divergedOffset !== null && (from === null || channelLog.isInternal))
      return this.begin(channelLog, { reset: 'diverged', lastOffset: divergedOffset });
    const delivered = this.deliveredOf(channelLog, best);
    if (from === null) return this.begin(channelLog, { delivered });
    if (!from.session || !this.mayFetch(channelLog.isActive)) return;
    this.stopWaiting(channelLog);
    const expectedEntries = best.lastOffset - best.firstOffset + 1;
    const { session } = from;
    this.fetches.set(channelLog, {
      peer: from,
      session,
      delivered,
      divergedOffset,
      expectedEntries,
      createdAt: best.createdAt ?? this.context.clock.now(),
      droppedOrigin: best.droppedOrigin,
      first: 0,
      entries: [],
    });
    this.requests.sent(session, channelLog.name);
    from.sendQueue.sendUnsequenced({ kind: 'fetchLog', channel: channelLog.name });
  }

  private mayFetch(isActive: boolean): boolean {
    if (isActive) return this.fetches.size < MAX_FETCHES;
    if (this.fetches.size >= IDLE_FETCHES) return false;
    let entries = 0;
    for (const { expectedEntries } of this.fetches.values()) entries += expectedEntries;
    return entries < IDLE_FETCH_ENTRIES;
  }

  private stopWaiting(channelLog: ChannelLog): void {
    this.waiting.delete(channelLog);
    this.waitingActive.delete(channelLog);
  }

  /**
   * Returns the last offset that the previous leader delivered. A leader truncates its log to that offset in
   * `stepDown`, so it is the last offset of the log that it reports. If the previous leader is gone, all entries count
   * as delivered.
   */
  private deliveredOf(channelLog: ChannelLog, best: LogRange): number {
    const { epoch } = best.epochHistory.at(-1) ?? { epoch: '' };
    const isOf = (boot: number, { epochHistory }: LogRange): boolean =>
      epoch.startsWith(epochPrefixOf(boot)) && epochHistory.at(-1)?.epoch === epoch;
    if (isOf(this.context.boot, channelLog)) return channelLog.lastOffset;
    for (const [peer, report] of channelLog.replicaReports ?? [])
      if (isOf(peer.record.boot, report)) return report.lastOffset;
    // The log may have grown since it was reported, so no finite offset is safe.
    return Number.POSITIVE_INFINITY;
  }

  /** Rule H1: returns true once every member has reported its log of the channel for this view. */
  mayStart(channelLog: ChannelLog): boolean {
    const { reports } = this.group;
    return this.isViewSynced() && (channelLog.isActive ? reports.require(channelLog.name) : reports.isComplete);
  }

  private isViewSynced(): boolean {
    return this.group.host.gate.knowsMesh() && this.group.peers.isViewSynced();
  }

  /** Handles one frame of a fetched log, and takes over the channel after the last frame. */
  onFetchLogResponse(peer: Peer, frame: FetchLogResponse): void {
    if (peer.session === null || !this.requests.received(peer.session, frame)) return;
    const { channel, epochHistory, firstOffset, entries, size, ttlMs, notifyOffset, purgedOffset } = frame;
    const channelLog = this.logs.find(channel);
    const pending = channelLog && this.fetches.get(channelLog);
    if (!channelLog || pending?.peer !== peer || pending.session !== peer.session || channelLog.leaderState !== null)
      return;
    // Start further fetches at the end of the tick.
    this.group.host.flusher.checkSoon();
    if (epochHistory.length === 0) {
      this.fetches.delete(channelLog);
      channelLog.replicaReports?.delete(peer);
      if (channelLog.replicaReports?.size === 0) channelLog.replicaReports = null;
      this.waiting.add(channelLog);
      return this.start(channelLog);
    }
    if (pending.entries.length === 0) pending.first = firstOffset;
    for (const entry of entries) pending.entries.push(entry);
    if (!isLastFrame(frame)) return;
    this.fetches.delete(channelLog);
    const isOtherBranch = pending.divergedOffset !== null && this.logs.maps.has(channel);
    const purgeUpTo = Math.max(isOtherBranch ? 0 : channelLog.purgedOffset, purgedOffset);
    channelLog.createdAt = pending.createdAt;
    channelLog.droppedOrigin = pending.droppedOrigin;
    this.logs.resetLog(channelLog, epochHistory, 0, pending.first);
    this.logs.applyRule(channelLog, { size, ttlMs });
    this.logs.store(channelLog, pending.entries);
    this.logs.remove(channelLog, purgeUpTo);
    // This node's shorter log may have a later notification offset.
    channelLog.notifyOffset = laterNotifyOffset(notifyOffset, channelLog.notifyOffset);
    if (pending.divergedOffset === null) this.begin(channelLog, { delivered: pending.delivered });
    else
      this.begin(channelLog, {
        reset: 'diverged',
        lastOffset: Math.max(pending.divergedOffset, channelLog.lastOffset),
      });
  }

  /** Starts leading in a new epoch. With `reset`, the epoch starts a new epoch history after `lastOffset`. */
  private begin(
    channelLog: ChannelLog,
    { reset, lastOffset = channelLog.lastOffset, before, delivered }: EpochStart,
  ): void {
    this.openEpoch(channelLog, reset, lastOffset);
    for (const { notifyOffset, purgedOffset } of channelLog.replicaReports?.values() ?? []) {
      channelLog.notifyOffset = laterNotifyOffset(channelLog.notifyOffset, notifyOffset);
      this.logs.remove(channelLog, purgedOffset);
    }
    const leaderState = new LeaderState(channelLog.epochHistory.at(-1)!.epoch, channelLog.lastOffset);
    if (delivered !== undefined && delivered < lastOffset)
      this.group.leader.resume(leaderState, channelLog.log.from(delivered + 1));
    if (channelLog.leaderState === null) this.leading++;
    channelLog.leaderState = leaderState;
    this.stopWaiting(channelLog);
    const others = this.others(channelLog);
    this.group.replicator.setReplicas(channelLog, leaderState, others);
    // Nodes that were replicas under the previous leader state, but no longer are, must still drop their logs.
    for (const nodeId of before === undefined ? [] : [...before.pendingDrops, ...before.replicaIds])
      if (!others.includes(nodeId)) this.group.replicator.dropReplica(channelLog, leaderState, nodeId);
    // Accept the parked publishes now. Otherwise later ones would overtake them and be refused.
    this.group.leader.unpark(channelLog);
    this.group.leader.commit(channelLog);
  }

  /** Adds an epoch of this node to the log's epoch history, or replaces that history with one. */
  openEpoch(channelLog: ChannelLog, reset: ResetReason | undefined, lastOffset: number): void {
    const unverified = this.group.rulesDiffer(channelLog);
    const { meter, log, boot } = this.context;
    const isNew = channelLog.epochHistory.length === 0 && reset === undefined;
    const reason = reset ?? (!isNew && channelLog.epochHistory.at(-1)!.unverified !== unverified ? 'rules' : null);
    if (isNew) channelLog.createdAt = this.context.clock.now();
    // History can be enabled after the last view change.
    if (this.lastEpoch === 0) this.branches.viewChanged(this.group.peers.inView);
    const own: Epoch = {
      epoch: `${epochPrefixOf(boot)}${(++this.lastEpoch).toString(36)}`,
      from: lastOffset + 1,
      unverified,
    };
    const origin = originOf(channelLog);
    if (reason !== null) this.discarded.add(channelLog, own);
    // After a partition, the entries of one branch stay readable, but they move to the new epoch. Recovery from any
    // older position, even one in the common prefix, must fail, because it would miss the messages of the discarded
    // branch.
    if (reset === 'diverged' && !channelLog.isInternal) {
      // A map needs its own last snapshot, wherever the other branch had one.
      const reports = this.logs.maps.has(channelLog.name) ? [] : [...(channelLog.replicaReports?.values() ?? [])];
      this.logs.rebase(channelLog, own, Math.max(0, ...reports.map((report) => report.purgedOffset)));
    } else if (isNew || reason !== null) this.logs.resetLog(channelLog, [own], 0, lastOffset + 1);
    else this.appendEpoch(channelLog, lastOffset, own);
    channelLog.droppedOrigin = channelLog.epochHistory[0].from === 1 ? '' : origin;
    if (reason !== null) {
      meter.count('history_roots_total', 1, reason);
      log.warn('channel history was reset; clients cannot recover from earlier positions', {
        channel: channelLog.name,
        reason,
        why: RESET_CAUSES[reason],
      });
    } else if (!isNew) meter.count('history_handovers_total');
  }

  /** Rule H5: entries after `lastOffset` are written in the new leader's own epoch. */
  appendEpoch(channelLog: ChannelLog, lastOffset: number, own: Epoch): void {
    channelLog.epochHistory = continued(
      channelLog.epochHistory,
      lastOffset,
      own,
      this.keptFrom(channelLog) ?? own.from,
    );
  }

  /**
   * Returns the first offset whose epoch must stay known, if any. Presence and maps rewrite their snapshots instead of
   * keeping old epochs. A presence event that hooks have yet to receive still needs its epoch, which is part of its ID.
   */
  private keptFrom({ name, isInternal, firstOffset, notifyOffset }: ChannelLog): number | null {
    if (isInternal) return notifyOffset > 0 ? Math.max(firstOffset, notifyOffset) : null;
    return this.logs.maps.has(name) ? null : firstOffset;
  }

  /**
   * Resets the history when a policy mismatch starts or ends, because publishes may bypass the leader during a
   * mismatch.
   */
  private checkRules(channelLog: ChannelLog, leaderState: LeaderState): void {
    if (channelLog.epochHistory.at(-1)!.unverified === this.group.rulesDiffer(channelLog)) return;
    this.group.leader.refuse(leaderState);
    this.begin(channelLog, { reset: 'rules', before: leaderState });
  }

  rulesChanged(): void {
    for (const channelLog of this.logs.awake())
      if (channelLog.leaderState !== null) this.checkRules(channelLog, channelLog.leaderState);
    this.recheckAll();
  }

  // ── stepping down ──

  /**
   * Gives up the log outside a leadership check. The last check becomes invalid, because its view can return: a
   * joining member and a leaving one result in the same digest.
   */
  close(channelLog: ChannelLog): void {
    channelLog.checkedViewDigest = '';
    this.resign(channelLog);
  }

  /** Stops leading the log or waiting to lead it, and retries the parked requests. */
  private resign(channelLog: ChannelLog): void {
    this.stopWaiting(channelLog);
    this.fetches.delete(channelLog);
    if (channelLog.leaderState !== null) this.stepDown(channelLog, channelLog.leaderState);
    this.group.leader.unpark(channelLog);
  }

  /**
   * Steps down and truncates the uncommitted entries, which were never delivered. Otherwise, the entries that a stalled
   * leader accepted after its replacement would look like a diverged log.
   */
  private stepDown(channelLog: ChannelLog, leaderState: LeaderState): void {
    // Expiry and eviction delete the whole log before its leader steps down.
    const isDeleted = channelLog.epochHistory.length === 0;
    invariant(isDeleted || channelLog.lastOffset >= leaderState.committed, 'a leader never drops a committed entry');
    channelLog.leaderState = null;
    this.leading--;
    this.group.leader.refuse(leaderState);
    if (channelLog.lastOffset <= leaderState.committed) return;
    this.logs.resetLog(channelLog, channelLog.epochHistory, leaderState.committed, leaderState.committed + 1);
    // The last entry determines the TTL of an internal log, so the truncation can change it. For example, a presence log
    // that has a member again must not be evicted.
    if (channelLog.isInternal)
      channelLog.ttlMs = this.group.host.logConsumer.ttlAfter(channelLog.log.from(channelLog.lastOffset)[0]?.data);
  }

  // ── replica reports ──

  onReplicaState(peer: Peer, { entries }: ReplicaState): void {
    this.group.pacer.spend(entries.length * TRANSFER_COST.report);
    for (const report of entries) {
      const channelLog = this.logs.get(report.channel);
      channelLog.replicaReports ??= new Map();
      const createdAt = this.context.clock.now() - report.logAgeMs;
      channelLog.replicaReports.set(peer, { ...report, createdAt });
      const leaderState = this.leaderStateOf(channelLog);
      if (leaderState !== null) this.reconcileReport(channelLog, leaderState, peer, report);
    }
  }

  /**
   * Handles a log that is reported while this node leads. The log is a prefix of the leader's, extends it, or diverged
   * from it in a partition.
   */
  private reconcileReport(
    channelLog: ChannelLog,
    leaderState: LeaderState,
    peer: Peer,
    report: ReplicaStateEntry,
  ): void {
    const isUnused = !channelLog.isInternal && isUnusedBeside(report, channelLog);
    if (isPrefix(report, channelLog) || isUnused || this.discarded.includes(channelLog, report)) {
      channelLog.notifyOffset = laterNotifyOffset(channelLog.notifyOffset, report.notifyOffset);
      if (report.purgedOffset > channelLog.purgedOffset && !this.logs.maps.has(channelLog.name))
        this.group.leader.remove(channelLog, leaderState, report.purgedOffset);
      if (!leaderState.replicaIds.includes(peer.nodeId))
        this.group.replicator.dropReplica(channelLog, leaderState, peer.nodeId);
      // The subscribers of another leader's epoch have missed this leader's messages, and no takeover will tell them.
      if (epochIndex(channelLog.epochHistory, report.epochHistory.at(-1)!.epoch) < 0) {
        this.unannounced.add(channelLog.name);
        this.group.host.flusher.checkSoon();
      }
      return;
    }
    // Repeat the takeover, which waits for all logs (rule H1). Other members may hold the same branch, and each of
    // them would cause another reset if it reported that branch after this one.
    this.stepDown(channelLog, leaderState);
    this.waiting.add(channelLog);
    this.start(channelLog);
  }

  /** Discards the peer's reports when it announces a new view or its session is lost. */
  clearReports(peer: Peer): void {
    for (const channelLog of this.logs.awake()) {
      if (!channelLog.replicaReports?.delete(peer)) continue;
      // Rule H4: without the report, the takeover would not tell a former replica to drop its log.
      if (!this.others(channelLog).includes(peer.nodeId)) this.cancelFetch(channelLog);
      if (channelLog.replicaReports.size === 0) channelLog.replicaReports = null;
      this.logs.release(channelLog);
    }
  }

  sessionLost(peer: Peer): void {
    this.clearReports(peer);
    this.cancelFetches(peer);
    this.group.replicator.sessionLost(peer, this.logs.awake());
    this.recheckAll();
  }

  /** Cancels the fetches from one peer, or from all peers if `only` is null. Their logs wait again. */
  private cancelFetches(only: Peer | null): void {
    for (const [channelLog, { peer }] of this.fetches) if (only === null || peer === only) this.cancelFetch(channelLog);
  }

  private cancelFetch(channelLog: ChannelLog): void {
    if (!this.fetches.delete(channelLog)) return;
    this.waiting.add(channelLog);
    if (channelLog.isActive) this.waitingActive.add(channelLog);
  }

  /**
   * Starts the waiting takeovers, active logs first. Called when the view is acknowledged, and when a sync barrier,
   * requested reports or a fetched log arrive.
   */
  check(): void {
    if (this.unannounced.size > 0 && this.isViewSynced()) this.announceMerged();
    if (this.waiting.size === 0 || !this.isViewSynced()) return;
    for (const channelLog of this.waitingActive) {
      if (!this.mayFetch(true)) return;
      this.retry(channelLog);
    }
    const { reports, pacer } = this.group;
    if (!reports.isComplete) return;
    for (const channelLog of this.waiting) {
      if (pacer.isPaused || !this.mayFetch(false)) return;
      pacer.spend(TRANSFER_COST.takeover);
      this.retry(channelLog);
    }
  }

  /** Ends a merge that needed no takeover. It waits for the sync barriers, which follow the members' interest registrations. */
  private announceMerged(): void {
    const names = [...this.unannounced];
    this.unannounced.clear();
    for (const name of names) {
      const channelLog = this.logs.find(name);
      if (channelLog === undefined) continue;
      // A leader that is not ready announces its position when it becomes ready.
      if (this.leaderStateOf(channelLog)?.ready) this.group.announce(channelLog);
      this.logs.release(channelLog);
    }
  }

  private retry(channelLog: ChannelLog): void {
    if (channelLog.checkedViewDigest === this.group.peers.digest) this.start(channelLog);
    else this.refreshLeadership(channelLog);
    this.logs.release(channelLog);
  }

  /**
   * Rechecks the leadership of all logs in the background. A log that is accessed before the scan reaches it is
   * checked on access.
   */
  viewChanged(): void {
    this.branches.viewChanged(this.group.peers.inView);
    this.group.replicator.viewChanged();
    this.cancelFetches(null);
    this.recheckAll();
  }

  /** Starts a scan of all logs, active ones first. Packed logs are rechecked when they are unpacked. */
  private recheckAll(): void {
    this.logs.packer.invalidateReplicaSets();
    this.unchecked = null;
    const isScheduled = this.uncheckedActive.length > 0;
    this.uncheckedActive = this.logs.awake().filter(({ isActive }) => isActive);
    if (!isScheduled) this.scanActive();
    this.scan();
  }

  /** Checks the active logs in batches, without the pauses that apply to idle logs. */
  private scanActive(): void {
    const batch = this.uncheckedActive.splice(0, Math.ceil(this.context.tuning.walkChannels / 8));
    if (this.uncheckedActive.length > 0) this.context.clock.after(0, () => this.scanActive());
    for (const { name } of batch) this.recheck(name);
  }

  /** Continues the scan until the transfer is paused. */
  scan(): void {
    const { pacer } = this.group;
    while (!pacer.isPaused) {
      this.unchecked ??= this.logs.names().reverse();
      const name = this.unchecked.pop();
      if (name === undefined) return;
      const isUpToDate = this.logs.isPackedUpToDate(name);
      pacer.spend(isUpToDate ? TRANSFER_COST.lookup : TRANSFER_COST.check);
      if (!isUpToDate) this.recheck(name);
    }
  }

  private recheck(name: string): void {
    const channelLog = this.logs.find(name);
    if (channelLog === undefined) return;
    this.leaderStateOf(channelLog);
    this.logs.release(channelLog);
  }
}
