/** This node's durable channels in one term, as an application's handler sees them. */

import type { CoreContext } from '../../../context.js';
import type { HistoryRule } from '../../../mesh-options.js';
import type { ChannelSummary, Head, StoreTotals } from '../model/store.js';
import { type DurableLeaderState, stateOf } from '../replication/durable-leader-state.js';
import { SCAN_PAGE, type ScanProgress, type ScanVisitor } from '../replication/store-scan.js';
import type { Term } from '../term.js';
import { LedChannel } from './led-channel.js';

export type { ChannelSummary, ScanProgress, StoreTotals };

const NO_ATTACHMENTS: ChannelView['attachments'] = new Map();

/** The newest state of a channel on this node, which need not lead it. */
export interface ChannelView {
  readonly head: Head;
  readonly attachments: ReadonlyMap<string, Uint8Array>;
  readonly idleMs: number;
  readonly lastAppendAgeMs: number;
}

export class LedChannels {
  readonly context: CoreContext;
  readonly startedAt: number;
  private readonly opened = new WeakMap<DurableLeaderState, LedChannel>();

  constructor(private readonly term: Term) {
    this.context = term.context;
    this.startedAt = term.context.clock.now();
  }

  /** The cluster's running time in whole milliseconds, which continues through a change of the leader. */
  get runningTime(): number {
    return this.term.retention.runningMs ?? 0;
  }

  /** Returns the running time before which no request can still be repeated, if its sender retries for less than `ms`. */
  retriesEndedBefore(ms: number): number {
    return this.runningTime - this.term.retention.measureRetryWindow(ms);
  }

  /** The ID of the current run (log/runs.ts), or undefined if it is empty. A restore always starts another run. */
  get run(): string | undefined {
    return this.term.definition.run || undefined;
  }

  get hasEnded(): boolean {
    return this.term.hasEnded;
  }

  get storeTotals(): StoreTotals {
    return this.term.deps.store.totals;
  }

  get wallTime(): number {
    return this.term.deps.store.wallTime();
  }

  /** True if no missing disk can have a newer state of any channel. */
  get isSettled(): boolean {
    return this.term.isSettled;
  }

  /** True while channels that this node leads may still be missing from its store. */
  get isTransferring(): boolean {
    return this.term.leadership.transfer === 'running';
  }

  /** True if some channels are unavailable, because all nodes with their newest state are missing. */
  get isDegraded(): boolean {
    return !this.term.survivors.isComplete;
  }

  ruleOf(name: string): HistoryRule | null {
    return this.term.owner.policies.of(name);
  }

  leads(name: string): boolean {
    return this.term.replicasOf(name)[0] === this.context.selfId;
  }

  /** Returns why the channel's replicas accept no more data, or null. */
  diskProblem(name: string): string | null {
    const full = this.term.replicasOf(name).find((nodeId) => this.term.deps.isFull(nodeId));
    return full === undefined ? null : `the disk of ${full} has less free space than storage.minFreeBytes`;
  }

  /** Returns true if this node leads the channel and has no replica of it, so that `open` may create it. */
  isNew(name: string): boolean {
    const replica = this.term.cache.get(name);
    return replica.term === 0 && this.term.leadership.isAssigned(replica);
  }

  /** Returns true if this node leads the channel and the term's reports show that no node has it. */
  isAbsent(name: string): boolean {
    return this.isNew(name) && this.term.leadership.isAbsent(this.term.cache.get(name));
  }

  /** Like `LedChannel.confirm`, for a channel that is absent. It stores nothing. */
  confirmAbsent(name: string, done: (isConfirmed: boolean) => void): void {
    this.term.leaderCheck.confirm(this.term.cache.get(name), done);
  }

  /**
   * Calls `done` once, possibly before it returns, when this node has taken over or created the channel. It receives null
   * if this node does not lead the channel.
   */
  open(name: string, done: (channel: LedChannel | null) => void): void {
    const { term } = this;
    if (term.hasEnded) return done(null);
    const replica = term.cache.get(name);
    const state = term.leadership.leaderStateOf(replica);
    if (!term.leadership.isAssigned(replica)) return done(null);
    if (state?.ready) {
      term.expiry.trim(replica);
      return done(this.find(name));
    }
    if (replica.term === 0) replica.setRule(term.ruleFor(name, { size: replica.maxEntries, ttlMs: replica.ttlMs }));
    term.leader.park(
      replica,
      () => this.open(name, done),
      () => done(null),
    );
  }

  /** Returns the channel if it is in the cache and this node has begun to lead it. */
  find(name: string): LedChannel | null {
    const replica = this.term.cache.find(name);
    const state = replica && stateOf(replica);
    if (!state || this.term.hasEnded) return null;
    const channel = this.opened.get(state) ?? new LedChannel(this.term, replica, state);
    this.opened.set(state, channel);
    return channel;
  }

  /** Returns true if the stored channel can have attachments, without reading them. */
  mayHaveAttachments({ channel, head }: ChannelSummary): boolean {
    return (this.term.cache.find(channel) ?? head).revision > 0;
  }

  /** Returns the attachments of a scanned channel. They can lack a change that was made while its page was read. */
  attachmentsOf({ channel, attachments }: ChannelSummary): ChannelView['attachments'] {
    return (
      this.term.cache.find(channel)?.attachments ?? attachments ?? this.peek(channel)?.attachments ?? NO_ATTACHMENTS
    );
  }

  /** Reads a channel without adding it to the cache. Returns null if this node has no replica. */
  peek(name: string): ChannelView | null {
    const { cache, deps, retention } = this.term;
    const cached = cache.find(name);
    const { head, attachments } = cached
      ? { head: cached.head(), attachments: cached.attachments }
      : deps.store.open(name);
    if (!head) return null;
    const idleMs = cached?.idleMs ?? retention.ageOf(head.touchedAt);
    return { head, attachments, idleMs, lastAppendAgeMs: retention.ageOf(head.lastTime) };
  }

  /** Reports the age of an entry, or null if this node does not hold it. `done` is called later. */
  ageOf(name: string, offset: number, done: (ageMs: number | null) => void): void {
    const { cache, retention } = this.term;
    cache.get(name).read(offset, offset, 1, ([entry]) => done(entry ? retention.ageOf(entry.time) : null));
  }

  /** Calls `done` later with the headers of an entry, unless this node does not hold it. */
  headersOf(name: string, offset: number, done: (headers: string) => void): void {
    this.term.cache.get(name).read(offset, offset, 1, ([entry]) => entry && done(entry.headers));
  }

  /** Lists one page of the stored channels after a name. */
  list(after: string, done: (page: readonly ChannelSummary[], isLast: boolean) => void): void {
    this.term.deps.store.list(after, SCAN_PAGE, (page) => done(page, page.length < SCAN_PAGE));
  }

  /** Reports a client's subscribe, to which the term's first scans yield. */
  countLogin(): void {
    this.term.pacer.logins++;
  }

  /** Like `scan`, but also covers the channels whose creation is not on disk yet. */
  scanSynced(visitor: ScanVisitor): void {
    this.term.journal.afterSync(() => this.scan(visitor));
  }

  /** Visits all stored channels in the background. All visitors of a node share one scan. */
  scan(visitor: ScanVisitor): Pick<ScanProgress, 'covers'> {
    return this.term.scan.join(visitor);
  }

  /** Visits the stored channels whose names begin with a prefix. */
  scanPrefix(prefix: string, visitor: ScanVisitor): Pick<ScanProgress, 'covers'> {
    return this.term.scan.narrowedTo(prefix).join(visitor);
  }
}
