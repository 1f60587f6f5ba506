/**
 * Reports this node's replicas to their leaders, including those that it no longer has to store. All nodes report in the
 * order of the channels' names, and none gets more than two pages ahead of a leader, so the reports never fill memory.
 */

import type { ReplicaSummary } from '../../frames/durable.js';
import { compareNames } from '../../util/compare-names.js';
import { NO_RANGES } from './ranges.js';
import type { Review } from './review.js';
import type { ChannelSummary, Head } from './store.js';
import type { TermScope } from './term-scope.js';

const MAX_PAGE = 500;

const ABSENT: Omit<ReplicaSummary, 'channel'> = {
  term: 0,
  epochHistory: [],
  firstOffset: 1,
  lastOffset: 0,
  size: 0,
  ttlMs: 0,
  idleMs: 0,
  bytes: 0,
  undelivered: 0,
  writtenTerm: 0,
  committed: 0,
  revision: 0,
  holes: NO_RANGES,
  publishers: [],
  lastAgeMs: 0,
};

export const absentSummary = (channel: string): ReplicaSummary => ({ ...ABSENT, channel });

export class Reporter {
  /** The reported channels that wait for missing replicas. */
  waiting = 0;
  /** The last name of the latest page, and of the page before it. */
  private sentUpTo = '';
  private previousUpTo = '';
  private isPaused = false;
  /** The name up to which each leader has dealt with the reports. */
  private readonly reviewed: Map<string, string>;
  private readonly diskId: string;

  constructor(
    private readonly term: TermScope,
    private readonly review: Review,
  ) {
    this.reviewed = new Map(term.isIncremental ? term.roster.members.map(({ nodeId }) => [nodeId, '']) : []);
    this.diskId = term.participant(term.context.selfId).diskId;
  }

  /** Describes the channel's replica as it is now. Its term is 0 if there is none. */
  summaryOf(channel: string): ReplicaSummary {
    const stream = this.term.streams.get(channel);
    const head = stream.head();
    return head === null ? absentSummary(channel) : this.summarize({ channel, head, bytes: stream.log.size });
  }

  /** Reads and sends the next page. A leader that has taken over a channel in the meantime ignores its report. */
  sendPage(): void {
    const { term } = this;
    const limit = Math.min(MAX_PAGE, term.context.tuning.walkChannels);
    term.deps.store.list(this.sentUpTo, limit, (page) => {
      if (term.hasEnded || !page.every((stored) => this.report(stored))) return;
      if (page.length < limit) return this.end();
      this.previousUpTo = this.sentUpTo;
      this.sentUpTo = page.at(-1)!.channel;
      this.isPaused = true;
      if (term.isIncremental) {
        for (const link of term.links.values()) link.reportedUpTo(this.sentUpTo);
        this.review.onProgress(term.context.selfId, this.sentUpTo);
      }
      this.resume();
    });
  }

  onReviewed(nodeId: string, name: string): void {
    if (this.reviewed.has(nodeId)) this.reviewed.set(nodeId, name);
    this.resume();
  }

  private resume(): void {
    if (!this.isPaused || [...this.reviewed.values()].some((name) => compareNames(name, this.previousUpTo) < 0)) return;
    this.isPaused = false;
    this.sendPage();
  }

  /** Returns false if the replica cannot be reported, so that no channel may resume. */
  private report(stored: ChannelSummary): boolean {
    const { term } = this;
    const { channel, head } = stored;
    if (head.holes.length > 0 && !term.isIncremental) {
      term.context.log.error(
        'durable channels are unavailable because a copy is unfinished and a member runs a release before 0.5.0; stop that member until `lumesh storage status` shows settled',
        { event: 'storage_waiting', channel },
      );
      return false;
    }
    if (term.witnesses.missing(channel).length > 0) this.waiting++;
    const link = term.links.get(term.replicasOf(channel)[0]);
    if (link === undefined) this.review.onReport(term.context.selfId, this.summarize(stored));
    else link.report(this.summarize(stored));
    return true;
  }

  private end(): void {
    for (const link of this.term.links.values()) link.endReports();
    this.review.onProgress(this.term.context.selfId, null);
  }

  private summarize({ channel, head, bytes }: ChannelSummary): ReplicaSummary {
    const { retention, streams } = this.term;
    const { epochHistory, firstOffset, lastOffset, size, ttlMs, committed, revision, holes, publishers } = head;
    return {
      channel,
      term: this.effectiveTerm(channel, head),
      epochHistory,
      firstOffset,
      lastOffset,
      size,
      ttlMs,
      idleMs: retention.ageOf(head.touchedAt),
      bytes: Math.round(bytes),
      undelivered: streams.find(channel)?.undelivered ?? 0,
      writtenTerm: head.term,
      committed,
      revision,
      holes,
      publishers,
      lastAgeMs: retention.ageOf(head.lastTime),
    };
  }

  /**
   * Rule D4: a roster settles only when all replicas are current, but unchanged ones are not written. A replica under
   * the settled roster therefore counts as written in its term.
   */
  effectiveTerm(channel: string, { term }: Head): number {
    const { witnesses, deps } = this.term;
    return deps.isRestored ? term : Math.max(term, witnesses.settledTermOf(channel, this.diskId));
  }
}
