/**
 * Decides when this node takes over each durable channel that it leads in a term. A channel with a waiting request goes
 * first, and its reports are requested by name. The others follow in the background if their replicas differ.
 */

import type { ReplicaSummary } from '../../../frames/durable.js';
import type { StreamLeadership } from '../../leader/protocol.js';
import { Backfill } from './backfill.js';
import { DurableLeaderState, stateOf } from '../replication/durable-leader-state.js';
import type { DurableReplica } from '../replication/segment-handler.js';
import type { DurableReplicator } from '../replication/durable-replicator.js';
import type { DurableStream } from '../disk/channel-replica.js';
import type { Ranges } from '../model/ranges.js';
import type { ReplicaReader } from '../replication/replica-reader.js';
import { DigestMatcher } from './report-digests.js';
import { Reporter } from './reporter.js';
import { Review } from './review.js';
import type { NodeState } from '../roster/roster-plan.js';
import { Takeover } from './takeover.js';
import { type Reports, TakeoverPlanner } from './takeover-plan.js';
import { segmentOf } from '../replication/term-link.js';
import type { TermScope } from '../replication/term-scope.js';
import { TransferWindow } from './transfer-window.js';

/** The approximate size of a takeover without entries. */
const HEAD_BYTES = 256;
/** No further takeovers start in the background while this many channels are being copied in pages. */
const MAX_BACKFILLS = 64;
/** The same applies while this many copies wait for disk space, because each keeps its channel in memory. */
const MAX_PAUSED_BACKFILLS = 10_000;

export class DurableLeadership implements StreamLeadership {
  readonly planner: TakeoverPlanner;
  readonly review: Review;
  readonly matcher: DigestMatcher;
  readonly reporter: Reporter;
  readonly takeover: Takeover;
  readonly backfill: Backfill;
  /** The channels whose only replicas were restored from a backup while another replica is missing. */
  readonly stale = new Set<string>();
  /** The streams with waiting requests whose reports cannot be requested by name. */
  private readonly requested = new Set<DurableStream>();
  /** The reports so far of the channels that were requested by name, and the number of nodes that have yet to answer. */
  private readonly queries = new Map<string, { readonly reports: Reports; remaining: number }>();
  /** The streams whose takeover has started, until their replicas have the head. */
  private readonly starting = new Map<string, DurableStream>();
  /** The number of takeovers that wait for former replicas to drop the channel. */
  private dropping = 0;
  private readonly window: TransferWindow;
  private isScheduled = false;
  private reportedTransfer: NodeState['transfer'] = 'running';

  constructor(
    private readonly term: TermScope,
    reader: ReplicaReader,
    replica: DurableReplica,
    replicator: DurableReplicator,
  ) {
    const { selfId, clock } = term.context;
    this.window = new TransferWindow(clock);
    this.planner = new TakeoverPlanner(term, selfId);
    this.review = new Review(term, this.planner, {
      compared: () => this.progressed(),
      reviewed: (name) => this.reporter.onReviewed(selfId, name),
    });
    this.matcher = new DigestMatcher(term, this.review);
    this.reporter = new Reporter(term, this.matcher);
    this.takeover = new Takeover(term, reader, replica, replicator);
    this.backfill = new Backfill(term, reader, replicator, this.window, () => this.progressed());
  }

  /** Once the transfer is complete, further takeovers only create channels, so it stays complete. */
  get transfer(): NodeState['transfer'] {
    const { review, backfill } = this;
    const pending = review.pending + this.starting.size + backfill.active + backfill.paused + this.dropping;
    if (this.reportedTransfer === 'running' && (!review.isComplete || pending > 0)) return 'running';
    const isWhole = this.stale.size + backfill.blocked + backfill.active + backfill.paused + this.dropping === 0;
    return this.term.witnesses.isComplete && isWhole ? 'complete' : 'blocked';
  }

  /** Returns the leader state. A stream that needs no takeover gets one at once, also after it was evicted. */
  leaderStateOf(stream: DurableStream): DurableLeaderState | null {
    const { term, review } = this;
    const { name } = stream;
    if (term.hasEnded) return null;
    if (stream.leaderState !== null || stream.term === 0) return stateOf(stream);
    const isCurrent = stream.term === term.number || review.isDone(name);
    if (isCurrent && !this.starting.has(name) && this.isAssigned(stream)) this.lead(stream);
    return stateOf(stream);
  }

  /** Leads a stream whose replicas are all equal. */
  private lead(stream: DurableStream): void {
    const { term } = this;
    const { name, epochHistory, lastOffset } = stream;
    const state = new DurableLeaderState(epochHistory.at(-1)!.epoch, lastOffset, term.followersOf(name));
    state.needsEpoch = stream.term !== term.number;
    state.syncedLast = lastOffset;
    state.ready = true;
    stream.leaderState = state;
    stream.setRule(term.ruleFor(name, { size: stream.maxEntries, ttlMs: stream.ttlMs }));
  }

  isAssigned({ name }: DurableStream): boolean {
    const { term } = this;
    if (term.hasEnded || term.replicasOf(name)[0] !== term.context.selfId) return false;
    return term.witnesses.missing(name).length === 0 && !this.stale.has(name);
  }

  /** Returns true if the reports show that no node holds the channel. */
  isAbsent({ name, term }: DurableStream): boolean {
    const { review } = this;
    return term === 0 && this.term.isActive && review.isDone(name) && !this.starting.has(name);
  }

  activate(): void {
    this.reporter.sendPage();
    this.startRequested();
  }

  /** Runs about once per second. */
  tick(): void {
    this.review.resumePostponed();
    this.backfill.tick();
  }

  start(stream: DurableStream): void {
    const { term, review } = this;
    const { name } = stream;
    if (stream.leaderState !== null || this.starting.has(name)) return;
    const isCovered = review.covers(name);
    if (!term.isActive || !(isCovered || term.isIncremental)) return void this.requested.add(stream);
    if (this.leaderStateOf(stream) !== null) return term.leader.unpark(stream);
    this.markStarting(stream);
    if (isCovered) return this.takeOver(stream, review.take(name) ?? new Map());
    this.queries.set(name, { reports: new Map(), remaining: term.links.size + 1 });
    for (const link of term.links.values()) link.query(name);
    this.onAnswer(term.context.selfId, this.reporter.summaryOf(name));
  }

  onAnswer(nodeId: string, summary: ReplicaSummary): void {
    const { channel } = summary;
    const query = this.queries.get(channel);
    if (query === undefined) return;
    if (summary.term > 0) query.reports.set(nodeId, summary);
    if (--query.remaining > 0) return;
    const stream = this.starting.get(channel)!;
    this.queries.delete(channel);
    if (!this.planner.isUnchanged(channel, query.reports)) return this.takeOver(stream, query.reports);
    this.lead(stream);
    this.markStarted(stream);
    this.term.leader.unpark(stream);
  }

  private markStarting(stream: DurableStream): void {
    stream.pins++;
    this.starting.set(stream.name, stream);
  }

  private markStarted(stream: DurableStream): void {
    stream.pins--;
    this.starting.delete(stream.name);
    this.progressed();
  }

  private startRequested(): void {
    const streams = [...this.requested];
    this.requested.clear();
    for (const stream of streams) this.start(stream);
  }

  private progressed(): void {
    if (this.isScheduled || this.reportedTransfer === 'complete') return;
    this.isScheduled = true;
    this.term.deps.progressed();
    this.term.context.clock.defer(() => this.startInBackground());
  }

  private startInBackground(): void {
    const { term, review, window, backfill } = this;
    const { historyCopies, durableInlineBytes } = term.context.tuning;
    this.isScheduled = false;
    if (term.hasEnded) return;
    if (review.isComplete) this.startRequested();
    for (const [channel, reports] of review.backlog) {
      if (this.starting.size >= historyCopies || !window.hasRoom) break;
      if (backfill.active >= MAX_BACKFILLS || backfill.paused >= MAX_PAUSED_BACKFILLS) break;
      review.backlog.delete(channel);
      const stream = term.streams.get(channel);
      // A request has caused the takeover already, so the reports may be outdated.
      if (stream.term === term.number || this.starting.has(channel) || this.stale.has(channel)) continue;
      if (review.postponeIfFull(channel, reports)) continue;
      const bytes = Math.max(...[...reports.values()].map((report) => report.bytes));
      const copied = window.begin(HEAD_BYTES + (term.isIncremental ? Math.min(bytes, durableInlineBytes) : bytes));
      this.markStarting(stream);
      this.takeOver(stream, reports, copied);
    }
    review.announce();
    const { transfer } = this;
    if (transfer === this.reportedTransfer) return;
    this.reportedTransfer = transfer;
    term.deps.transferred();
  }

  private takeOver(stream: DurableStream, reports: Reports, copied = (): void => {}): void {
    const plan = this.planner.plan(stream.name, reports);
    const takenOver = (holes: Map<string, Ranges>): void => {
      copied();
      this.backfillThenDrop(stream, holes, typeof plan === 'string' ? [] : [...reports.keys()]);
      this.markStarted(stream);
    };
    if (typeof plan !== 'string') return this.takeover.adopt(stream, reports, plan, takenOver);
    if (plan === 'stale') {
      this.stale.add(stream.name);
      takenOver(new Map());
      return this.term.leader.unpark(stream);
    }
    if (plan !== 'absent') this.discard(stream, reports, plan);
    this.takeover.create(stream, takenOver);
  }

  /** Makes each holder drop its replica. Unless the channel was deleted, the holder first saves the entries. */
  private discard(stream: DurableStream, reports: Reports, verdict: 'deleted' | 'obsolete' | 'unproven'): void {
    const { name: channel } = stream;
    const { meter, log } = this.term.context;
    stream.setRule([...reports.values()][0]);
    const segment = segmentOf(verdict === 'deleted' ? 'drop' : 'discard', channel);
    for (const nodeId of reports.keys()) this.takeover.send(nodeId, segment);
    if (verdict !== 'unproven') return;
    meter.count('history_roots_total', 1, 'forgotten');
    log.warn(
      'durable history was reset because an operator declared the disks with its newest messages lost; older messages were saved in set-aside/ in the data directory',
      { channel },
    );
  }

  /** Rule D5: former replicas drop the channel only after all current replicas have synced all of it. */
  backfillThenDrop(stream: DurableStream, holes: Map<string, Ranges>, holders: readonly string[]): void {
    const { term } = this;
    const { name } = stream;
    const isFormer = (nodeId: string): boolean =>
      !term.replicasOf(name).includes(nodeId) && !term.participant(nodeId).isLeaving;
    const drop = (): void => {
      const former = holders.filter(isFormer);
      if (former.length === 0) return this.progressed();
      this.dropping++;
      term.sendToAll(
        former,
        () => segmentOf('drop', name),
        () => {
          this.dropping--;
          this.progressed();
        },
      );
    };
    if (holes.size === 0) drop();
    else this.backfill.add(stream, holes, drop);
  }

  /**
   * Steps down from all streams when the term ends. Uncommitted entries stay in the log, because the next leader adopts
   * or replaces them.
   */
  end(): void {
    const { term } = this;
    this.backfill.end();
    for (const stream of this.starting.values()) stream.pins--;
    for (const stream of [...term.streams.values()]) {
      const { leaderState } = stream;
      stream.leaderState = null;
      stream.log.located = null;
      if (leaderState !== null) {
        stream.undelivered = stream.lastOffset - leaderState.committed;
        term.leader.refuse(leaderState);
      }
      term.leader.unpark(stream);
    }
  }
}
