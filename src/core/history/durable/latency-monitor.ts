/**
 * Finds out whether this node is much slower than the other nodes with disks. While any of them sees slow writes, they
 * exchange their sync and round-trip times once per second. A healthy cluster sends nothing. Each node judges only
 * itself, and the coordinator decides whether the others can continue without it.
 */

import type { CoreContext } from '../../context.js';
import { PeerRequest } from '../../peers/request.js';
import type { PeerRpc } from '../../peers/rpc.js';
import type { LocalDisk } from './disk/local-disk.js';
import {
  describeLag,
  isMuchSlower,
  type Lag,
  type Latency,
  maxSlowNodes,
  median,
  secondHighest,
  totalOf,
} from './model/latency.js';
import type { ClusterState } from './roster/cluster-state.js';

interface LatencyReport extends Latency {
  readonly from: string;
  /** The round-trip time to the receiver. A node cannot measure its own, because it sends only while it has the CPU. */
  readonly roundTripMs: number;
  /** The node at the other end, if exactly one of the sender's links is slow. */
  readonly slowLink: string | null;
  readonly lag: Lag | null;
  /** True if the receiver should keep measuring. */
  readonly isConcerned: boolean;
}

/** Each figure covers this many seconds. Reports and concerns expire after the same time. */
const WINDOW = 5;
/** A warning needs this share of `slowReplicaMs`, for this many seconds. */
const WARNING_SHARE = 0.4;
const WARNING_SECONDS = 3;
/** Measuring starts after this many seconds with slow writes, so that a single pause does not start it. */
const SLOW_WRITE_SECONDS = 2;
/** A node that receives copies is busier than the others, so a second of a transfer counts only this much. */
const TRANSFER_WEIGHT = 0.25;
/** A node that has been left out must be this many times faster than the threshold to return. */
const HYSTERESIS = 2;

const withSample = (samples: readonly number[], ms: number): number[] => [...samples, ms].slice(-WINDOW);

export class LatencyMonitor {
  private lag: Lag | null = null;
  private readonly request: PeerRequest<LatencyReport, true>;
  private readonly reports = new Map<string, LatencyReport & { readonly expiresAt: number }>();
  private readonly roundTrips = new Map<string, readonly number[]>();
  private syncs: readonly number[] = [];
  /** The store's `blockedMs` at each of the last ticks. */
  private blockedTotals: readonly number[] = [];
  /** Counts the calls of `tick`. Durations use this count, so that a pause of the process does not add to them. */
  private seconds = 0;
  private concernedUntil = 0;
  private slowestWriteMs: number | null = null;
  private slowWriteSeconds = 0;
  /** These rise while the node is above the threshold for a warning or for being left out, and fall otherwise. */
  private warningScore = 0;
  private slowScore = 0;

  constructor(
    private readonly context: CoreContext,
    rpc: PeerRpc,
    private readonly cluster: Pick<ClusterState, 'lastPlacement' | 'view' | 'transfer' | 'exclusions'>,
    private readonly disk: Pick<LocalDisk, 'health' | 'identity' | 'store'>,
  ) {
    this.request = new PeerRequest(rpc, { op: 'durable-latency.report' }, (report, respond) => {
      this.reports.set(report.from, { ...report, expiresAt: this.seconds + WINDOW });
      respond(true);
    });
  }

  /** The nodes that are much slower than the others, including this one. */
  get lags(): ReadonlyMap<string, Lag> {
    const all = [{ from: this.context.selfId, lag: this.lag }, ...this.reports.values()];
    return new Map(all.flatMap(({ from, lag }) => (lag === null ? [] : [[from, lag]])));
  }

  private get warningMs(): number {
    return WARNING_SHARE * this.context.tuning.slowReplicaMs;
  }

  /** Records how long all replicas took to sync a write that this node leads. */
  replicated(ms: number): void {
    this.slowestWriteMs = Math.max(this.slowestWriteMs ?? 0, ms);
    this.cluster.exclusions.recordDelay(ms);
  }

  /** Runs about once per second. */
  tick(): void {
    const { health, identity } = this.disk;
    const others = this.cluster.view.nodeIds.filter((nodeId) => nodeId !== this.context.selfId);
    const syncMs = health.takeSlowestSync();
    this.seconds++;
    this.blockedTotals = withSample(this.blockedTotals, this.disk.store.blockedMs);
    for (const { from, expiresAt } of this.reports.values())
      if (expiresAt < this.seconds || !others.includes(from)) this.reports.delete(from);
    if (this.hasSlowWrites() || this.warningScore > 0 || this.lag !== null) this.concernedUntil = this.seconds + WINDOW;
    const reports = [...this.reports.values()];
    const isConcerned = this.seconds <= this.concernedUntil;
    if (others.length === 0 || !(isConcerned || reports.some((report) => report.isConcerned))) return this.reset();
    if (syncMs !== null) this.syncs = withSample(this.syncs, syncMs);
    // The node may have nothing else to write, so it tests its disk with the node record.
    identity.save();
    const { slowLink, ...own } = this.measure(reports);
    this.judge(own, reports.map(totalOf));
    for (const nodeId of this.roundTrips.keys()) if (!others.includes(nodeId)) this.roundTrips.delete(nodeId);
    for (const nodeId of others) this.send(nodeId, { ...own, slowLink, lag: this.lag, isConcerned });
  }

  private hasSlowWrites(): boolean {
    if (this.slowestWriteMs === null) return false;
    this.slowWriteSeconds = this.slowestWriteMs >= this.warningMs ? this.slowWriteSeconds + 1 : 0;
    this.slowestWriteMs = null;
    return this.slowWriteSeconds >= SLOW_WRITE_SECONDS;
  }

  private reset(): void {
    this.roundTrips.clear();
    this.syncs = [];
    this.lag = null;
    this.warningScore = 0;
    this.slowScore = 0;
  }

  private send(nodeId: string, fields: Omit<LatencyReport, 'from' | 'roundTripMs'>): void {
    const { clock, selfId } = this.context;
    const sentAt = clock.now();
    // A throttled process responds quickly whenever it happens to run, so the median would understate its delay.
    const roundTripMs = secondHighest(this.roundTrips.get(nodeId) ?? []);
    this.request.send(nodeId, { ...fields, from: selfId, roundTripMs }, (response, failure) => {
      if (response !== null || failure?.reason === 'timeout')
        this.roundTrips.set(nodeId, withSample(this.roundTrips.get(nodeId) ?? [], clock.now() - sentAt));
    });
  }

  /**
   * A node is responsible for its fastest round trip, because the slower ones may be due to the other ends. If a link is
   * the only slow one at both its ends, the end with the higher node ID is responsible for it.
   */
  private measure(reports: readonly LatencyReport[]): Omit<Lag, 'usualMs'> & Pick<LatencyReport, 'slowLink'> {
    const { selfId } = this.context;
    const syncMs = median(this.syncs);
    const fastestMs = reports.length === 0 ? 0 : Math.min(...reports.map(({ roundTripMs }) => roundTripMs));
    const slow = reports.filter(({ roundTripMs }) => isMuchSlower(roundTripMs, fastestMs, this.warningMs));
    const slowLink = slow.length === 1 ? slow[0].from : null;
    if (slowLink !== null && slow[0].slowLink === selfId && selfId > slowLink)
      return { syncMs, responseMs: slow[0].roundTripMs, slowLink, linkTo: slowLink };
    return { syncMs, responseMs: fastestMs, slowLink, linkTo: null };
  }

  /** `others` has the totals of the other nodes. */
  private judge(own: Omit<Lag, 'usualMs'>, others: readonly number[]): void {
    const { health } = this.disk;
    const { slowReplicaMs, slowReplicaSeconds } = this.context.tuning;
    const { replicas } = this.cluster.lastPlacement?.roster ?? this.context.tuning;
    const lag = { ...own, usualMs: median(others), ...(this.waitsForReads(own) && { waitsForReads: true }) };
    this.updateWarning(lag, others.length > 0 && isMuchSlower(totalOf(own), lag.usualMs, this.warningMs));
    const ownMs = totalOf(own) * (health.isSlow ? HYSTERESIS : 1);
    const equallySlow = others.filter((ms) => !isMuchSlower(ownMs, ms, slowReplicaMs)).length;
    const isOutlier = equallySlow < maxSlowNodes(others.length + 1, replicas);
    const step = !isOutlier ? -1 : this.cluster.transfer === 'running' ? TRANSFER_WEIGHT : 1;
    this.slowScore = Math.max(0, Math.min(slowReplicaSeconds, this.slowScore + step));
    if (isOutlier && this.lag !== null && (health.isSlow || this.slowScore === slowReplicaSeconds))
      health.markSlow('this node is too slow for durable publishes');
  }

  /** Returns true if reads have recently blocked the node for at least half of its delay in an average second. */
  private waitsForReads(own: Omit<Lag, 'usualMs'>): boolean {
    const blockedMs = (this.blockedTotals.at(-1)! - this.blockedTotals[0]) / (WINDOW - 1);
    return own.linkTo === null && blockedMs > Math.max(own.syncMs, own.responseMs) / 2;
  }

  private updateWarning(lag: Lag, isLagging: boolean): void {
    const { log, selfId } = this.context;
    const before = this.lag;
    this.warningScore = Math.max(0, Math.min(WARNING_SECONDS, this.warningScore + (isLagging ? 1 : -1)));
    if (this.warningScore === 0 && !this.disk.health.isSlow) this.lag = null;
    if (this.warningScore < WARNING_SECONDS) return;
    if (before === null) log.warn(describeLag(selfId, lag), { event: 'replica_slow' });
    // The figures change only in large steps, so that all nodes show the same warning.
    if (before === null || Math.abs(totalOf(lag) - totalOf(before)) > totalOf(before) / 2) this.lag = lag;
  }
}
