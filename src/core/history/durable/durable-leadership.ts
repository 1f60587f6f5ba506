/**
 * Takes over the durable channels that this node leads in a term. When every node has reported its replicas, the leader
 * adopts the newest one (rule D4), copies it to the channel's replicas, and only then tells former replicas to drop
 * theirs (rule D5). Channels with a waiting request go first.
 */

import type { CoreContext } from '../../context.js';
import type { ReplicaSummary } from '../../frames/durable.js';
import type { Epoch, StoredEntry } from '../../frames/history.js';
import type { GroupOwner } from '../leader/group.js';
import type { StreamLeadership } from '../leader/protocol.js';
import type { LeaderState } from '../log/leader-state.js';
import { continuedWithEntries } from '../log/position.js';
import { copyOffset, DurableLeaderState } from './durable-replicator.js';
import type { DurableStream } from './durable-streams.js';
import type { NodeState } from './roster-plan.js';
import type { Term } from './term.js';
import { segmentOf } from './term-link.js';

/** The replicas of one channel, by node ID. */
type Reports = Map<string, ReplicaSummary>;

/** A takeover that has started. `newest` is undefined for a new channel. */
interface Takeover {
  readonly stream: DurableStream;
  readonly reports: Reports;
  readonly newest: ReplicaSummary | undefined;
  /** The first offset that this node lacks. */
  readonly from: number;
}

/** Background takeovers pause while the logs of the running ones exceed this size. */
const MAX_TAKEOVER_BYTES = 16_777_216;

export class DurableLeadership implements StreamLeadership {
  /** The streams that this node leads. */
  readonly led = new Set<DurableStream>();
  /** The channels whose only replicas were restored from a backup while another replica is missing. */
  readonly stale = new Set<string>();
  /** The nodes that have not finished reporting. */
  private readonly reporting: Set<string>;
  /** The reported channels whose takeover has not started. */
  private readonly reported = new Map<string, Reports>();
  /** The streams with waiting requests whose takeover has not started. */
  private readonly requested = new Set<DurableStream>();
  private readonly fetching = new Map<string, Takeover>();
  private running = 0;
  private runningBytes = 0;
  private hasStarted = false;
  private isScheduled = false;
  private lastEpoch = 0;

  constructor(
    private readonly term: Term,
    private readonly context: CoreContext,
    private readonly owner: GroupOwner,
  ) {
    this.reporting = new Set([context.selfId, ...term.links.keys()]);
  }

  get transfer(): NodeState['transfer'] {
    if (!this.hasStarted || this.running > 0 || this.reported.size > 0) return 'running';
    return this.term.witnesses.isComplete && this.stale.size === 0 ? 'complete' : 'blocked';
  }

  leaderStateOf(stream: DurableStream): LeaderState | null {
    return this.term.hasEnded ? null : stream.leaderState;
  }

  isAssigned({ name }: DurableStream): boolean {
    const { term } = this;
    if (term.hasEnded || term.replicasOf(name)[0] !== this.context.selfId) return false;
    return term.witnesses.missing(name).length === 0 && !this.stale.has(name);
  }

  onReport(nodeId: string, summary: ReplicaSummary): void {
    if (this.term.witnesses.missing(summary.channel).length > 0) return;
    const reports = this.reported.get(summary.channel) ?? new Map();
    this.reported.set(summary.channel, reports.set(nodeId, summary));
  }

  onReportsEnded(nodeId: string): void {
    this.reporting.delete(nodeId);
    this.check();
  }

  /**
   * Starts the takeovers once all nodes have reported. They also wait for the view's sync barrier, because a new leader
   * must know the subscribed nodes to announce its position to them.
   */
  check(): void {
    if (this.hasStarted || this.term.hasEnded || this.reporting.size > 0 || !this.owner.host.peers.isViewSynced())
      return;
    this.hasStarted = true;
    for (const stream of this.requested) this.start(stream);
    this.startInBackground();
  }

  start(stream: DurableStream): void {
    if (!this.hasStarted) return void this.requested.add(stream);
    this.requested.delete(stream);
    if (stream.leaderState !== null || this.fetching.has(stream.name)) return;
    const reports = this.reported.get(stream.name) ?? new Map();
    this.reported.delete(stream.name);
    const holder = this.newestOf(reports);
    if (holder === undefined) return this.takeOver(stream, reports, undefined);
    const verdict = this.term.witnesses.judge(stream.name, reports.get(holder)!.term, this.term.diskIdOf(holder));
    if (verdict === 'current') this.takeOver(stream, reports, holder);
    else if (verdict !== 'stale') this.reset(stream, reports, verdict === 'unproven');
    else {
      this.stale.add(stream.name);
      this.abandon(stream);
    }
  }

  private startInBackground(): void {
    this.isScheduled = false;
    if (this.term.hasEnded) return;
    for (const channel of this.reported.keys()) {
      if (this.running >= this.context.tuning.historyCopies || this.runningBytes >= MAX_TAKEOVER_BYTES) return;
      this.start(this.term.streams.get(channel));
    }
    if (this.running === 0) this.term.transferred();
  }

  /**
   * Rule D4: returns the node with the newest replica, preferring this one. Replicas of one term differ in their last
   * epoch only if the channel expired and was created again, and the later epoch then has the higher name.
   */
  newestOf(reports: Reports): string | undefined {
    let best: [string, ReplicaSummary] | undefined;
    for (const candidate of reports) {
      const order = best === undefined ? 1 : compareReplicas(candidate[1], best[1]);
      if (order > 0 || (order === 0 && candidate[0] === this.context.selfId)) best = candidate;
    }
    return best?.[0];
  }

  /** Starts the channel again because no replica is provably complete. Each holder sets its entries aside. */
  private reset(stream: DurableStream, reports: Reports, isLoss: boolean): void {
    const { name: channel } = stream;
    for (const nodeId of reports.keys()) this.term.links.get(nodeId)?.send(segmentOf('discard', channel));
    this.term.streams.discard(stream);
    if (isLoss) {
      this.context.meter.count('history_roots_total', 1, 'forgotten');
      this.context.log.warn(
        'durable history was reset because its newest replicas were forgotten; older messages were set aside',
        { channel },
      );
    }
    const empty: Reports = new Map();
    for (const [nodeId, summary] of reports) empty.set(nodeId, { ...summary, epochHistory: [] });
    this.takeOver(this.term.streams.get(channel), empty, undefined);
  }

  private takeOver(stream: DurableStream, reports: Reports, holder: string | undefined): void {
    const newest = holder === undefined ? undefined : reports.get(holder);
    const takeover = { stream, reports, newest, from: newest === undefined ? 1 : copyOffset(stream, newest) };
    this.running++;
    this.runningBytes += newest?.bytes ?? 0;
    if (newest === undefined || takeover.from > newest.lastOffset) return this.begin(takeover, []);
    this.fetching.set(stream.name, takeover);
    this.term.links.get(holder!)!.send(segmentOf('fetch', stream.name, { from: takeover.from }));
  }

  /** Continues a takeover with the entries that this node lacked. Returns false if they are not the requested ones. */
  onFetched(channel: string, entries: readonly StoredEntry[]): boolean {
    const takeover = this.fetching.get(channel);
    if (takeover === undefined || takeover.from - 1 + entries.length !== takeover.newest!.lastOffset) return false;
    this.fetching.delete(channel);
    this.begin(takeover, entries);
    return true;
  }

  /** Adopts the newest replica in a new epoch and copies it to the other replicas. */
  private begin(
    { stream: { name, maxEntries, ttlMs }, reports, newest, from }: Takeover,
    entries: readonly StoredEntry[],
  ): void {
    const { term } = this;
    const stream = term.streams.get(name);
    const inherited = newest ?? { epochHistory: [], firstOffset: 1, lastOffset: 0, size: maxEntries, ttlMs };
    const { firstOffset, lastOffset } = inherited;
    const epoch = this.newEpoch(name, lastOffset + 1);
    const rule = this.owner.ruleFor(name) ?? inherited;
    const idleMs = newest === undefined ? 0 : Math.min(...[...reports.values()].map((report) => report.idleMs));
    const isUnproven = newest !== undefined && term.witnesses.mayHaveContinued(newest.term);
    const epochHistory = isUnproven ? this.rebase(name, epoch, firstOffset) : continuedWithEntries(inherited, epoch);
    term.streams.replace(stream, term.number, {
      from,
      entries,
      firstOffset,
      epochHistory,
      size: rule.size,
      ttlMs: rule.ttlMs,
      idleMs,
    });
    const leaderState = new DurableLeaderState(epoch.epoch, lastOffset);
    leaderState.replicaIds = term.replicasOf(name).slice(1);
    stream.leaderState = leaderState;
    this.led.add(stream);
    if (newest !== undefined) {
      this.context.meter.count('history_handovers_total');
      const undelivered = undeliveredOf(reports, newest);
      if (undelivered > 0) term.leader.resume(stream, leaderState, lastOffset - undelivered);
    }
    this.copyThenDrop(stream, leaderState, reports, () => this.finish(newest?.bytes ?? 0));
    // Waiting publishes are appended now, so that they share the sync of the copy.
    term.leader.unpark(stream);
  }

  /**
   * Moves the retained entries to a new epoch history. They stay readable, but recovery from an earlier position must
   * fail, because it would silently miss what the forgotten majority acknowledged without this replica.
   */
  private rebase(channel: string, epoch: Epoch, firstOffset: number): Epoch[] {
    this.context.meter.count('history_roots_total', 1, 'forgotten');
    this.context.log.warn(
      'durable history was reset because a majority of the disks was forgotten; its messages were kept, but clients cannot recover from earlier positions',
      { channel },
    );
    return [{ ...epoch, from: firstOffset }];
  }

  /** Rule D5: former replicas drop the channel only after all current replicas have synced it. */
  copyThenDrop(stream: DurableStream, leaderState: DurableLeaderState, reports: Reports, done: () => void): void {
    const { replicator } = this.term;
    const replicas = this.term.replicasOf(stream.name);
    const former = [...reports.keys()].filter((nodeId) => !replicas.includes(nodeId));
    replicator.copy(stream, leaderState, reports, () => {
      if (former.length === 0) done();
      else replicator.sendToAll(former, () => segmentOf('drop', stream.name), done);
    });
  }

  private finish(bytes: number): void {
    this.running--;
    this.runningBytes -= bytes;
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.context.clock.defer(() => this.startInBackground());
  }

  private newEpoch(channel: string, from: number): Epoch {
    const counter = (++this.lastEpoch).toString(36).padStart(7, '0');
    const epoch = `${this.context.boot.toString(36)}-${this.term.number.toString(36)}${counter}`;
    return { epoch, from, unverified: !this.term.rules.allAgreeOn(channel) };
  }

  /** Deletes an expired channel on all its replicas. */
  expire(stream: DurableStream, { replicaIds }: LeaderState): void {
    this.led.delete(stream);
    stream.leaderState = null;
    for (const nodeId of replicaIds) this.term.links.get(nodeId)!.send(segmentOf('drop', stream.name));
    this.term.streams.drop(stream);
  }

  /**
   * Steps down from all streams when the term ends. Uncommitted entries stay in the log, because the next leader adopts
   * or replaces them.
   */
  end(): void {
    for (const stream of this.led) {
      const leaderState = stream.leaderState!;
      stream.leaderState = null;
      stream.undelivered = stream.lastOffset - leaderState.committed;
      this.term.leader.refuse(leaderState);
    }
    const fetching = [...this.fetching.values()].map(({ stream }) => stream);
    for (const stream of [...this.led, ...this.requested, ...fetching]) this.abandon(stream);
  }

  /** Refuses the requests that wait for a stream that this node will not lead. */
  private abandon(stream: DurableStream): void {
    this.term.leader.unpark(stream);
    this.term.streams.release(stream);
  }
}

function compareReplicas(a: ReplicaSummary, b: ReplicaSummary): number {
  const epochA = a.epochHistory.at(-1)!.epoch;
  const epochB = b.epochHistory.at(-1)!.epoch;
  if (a.term !== b.term) return a.term - b.term;
  if (epochA !== epochB) return epochA < epochB ? -1 : 1;
  return a.lastOffset - b.lastOffset || a.firstOffset - b.firstOffset;
}

/** Returns how many entries the previous leader did not deliver. If it is gone, all of them count as delivered. */
function undeliveredOf(reports: Reports, newest: ReplicaSummary): number {
  const equal = [...reports.values()].filter(
    ({ term, lastOffset }) => term === newest.term && lastOffset === newest.lastOffset,
  );
  return Math.max(...equal.map(({ undelivered }) => undelivered));
}
