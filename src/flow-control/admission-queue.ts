/**
 * Makes new work wait while the node has too much unfinished work, and refuses it if the wait is too long. Work that waits has
 * not begun, so a refusal has no effect and costs little. Each user, channel group and channel is judged by its own
 * backlog, so the heaviest one is refused first.
 */
import type { Clock } from '../core/ports.js';
import { ADMISSION } from '../core/timeouts.js';
import { BUSY_OPERATIONS, ChannelWindow, type Operation } from './channel-window.js';
import { FairQueue, type Source } from './fair-queue.js';
import { OVERLOAD_MS, OverloadCauses } from './overload-causes.js';
import type { WindowLimits } from './work-window.js';

export const TICK_MS = 25;
/** A longer tick counts as this long, so that a paused process does not refuse its queue when it resumes. */
const MAX_TICK_MS = 500;
export const WAIT_MS = ADMISSION.waitMs;
/** Starting or refusing a whole burst at once would delay the responses to other nodes' probes. */
const WAITERS_PER_ITERATION = 256;
/** One channel, group or user may hold these multiples of the queue's free memory, so some always remains for the others. */
const CHANNEL_MEMORY_FACTOR = 8;
const GROUP_MEMORY_FACTOR = 16;
const USER_MEMORY_FACTOR = 32;
/** Expired waiters show an overload only if they are this share of the latest `EXPIRY_SAMPLES` waiters. */
const OVERLOAD_EXPIRED_SHARE = 0.05;
const EXPIRY_SAMPLES = 1024;
/** A request with more operations than this noticeably lengthens the event-loop iterations that work on it. */
const LARGE_OPERATIONS = 100;
/** During a congestion of the API port, every Nth sample lets large requests start, so that they do not starve. */
const FREE_SAMPLE_PERIOD = 4;
/** The connections that have stopped reading share one user's turns. */
const STREAMS = Symbol('streams');

export interface QueueLimits extends WindowLimits {
  /** New work is refused at once if the work ahead of it has waited this long. */
  readonly burstWaitMs: number;
  /** Replaces `burstWaitMs` for the cause of a recent refusal, because a long queue only adds latency. */
  readonly overloadWaitMs: number;
  readonly maxBytes: number;
  /** Additional memory that only this queue may use. In contrast, two queues can share `maxBytes`. */
  readonly extraBytes?: number;
}

/** The queue calls either `start` or `refuse`, once. */
export interface Waiter extends Source {
  /** The memory that the request retains while it waits, or null if another limit covers it. */
  readonly bytes: number | null;
  /** The number of operations that the request is expected to begin. Default: 1. */
  readonly operations?: number;
  /**
   * The deadline, if it is longer than WAIT_MS. A finite deadline may change during the wait. With Infinity, only a lack of
   * memory refuses the waiter.
   */
  readonly maxWaitMs?: number;
  /** Replaces the queue's `burstWaitMs`. */
  readonly burstWaitMs?: number;
  /** Returns true if the caller has disconnected. The waiter is then refused, which does not count as overload. */
  isCancelled?(): boolean;
  /** Returns true once the caller's own deadline has passed. The waiter is then refused. */
  isExpired?(): boolean;
  start(): void;
  refuse(): void;
}

const hasDeadline = ({ maxWaitMs }: Waiter): boolean => maxWaitMs !== Number.POSITIVE_INFINITY;
const isAbandoned = (waiter: Waiter): boolean => waiter.isCancelled?.() === true || waiter.isExpired?.() === true;

export class AdmissionQueue {
  /** The number of operations that have ever begun. */
  begun = 0;
  private lastChannel: string | undefined;
  private readonly window: ChannelWindow;
  private readonly waiters = new FairQueue<Waiter>(
    () => this.window.all.time,
    (source) => this.groupOfSource(source),
  );
  /** The waiters that have a deadline, and their arrival times, oldest first. */
  private readonly arrivals = new Map<Waiter, number>();
  /** False if only the work of busy channels is waiting. */
  private hasQuietWaiters = false;
  private readonly causes: OverloadCauses;
  private refusedAt = Number.NEGATIVE_INFINITY;
  /** The time at which the queue was last empty. */
  private emptyAt = 0;
  /** The share of waiters that expired instead of starting, as a moving average. */
  private expiredShare = 0;
  private tickedAt: number;
  private isTicking = false;
  private isStartScheduled = false;
  /** The number of consecutive samples that found the API port congested. */
  private congestedSamples = 0;
  private sibling: AdmissionQueue | null = null;

  /** `groupOf` returns undefined if channels have no groups, and '' for a channel that is in none of them. */
  constructor(
    private readonly clock: Clock,
    private readonly limits: QueueLimits,
    private readonly onRefused: (cause: Source) => void,
    private readonly groupOf: (channel: string) => Source['group'] = () => undefined,
  ) {
    this.window = new ChannelWindow(limits);
    this.causes = new OverloadCauses(clock, () => this.operationsByGroup());
    this.tickedAt = clock.now();
  }

  /** True if new work may start now. Otherwise the caller must pass it to `wait`. */
  get isOpen(): boolean {
    return this.waiters.size === 0 && this.window.isOpen;
  }
  /** True if the connection that began the latest operation must stop reading and call `pause`. */
  get mustPause(): boolean {
    return !this.isOpen && (this.hasQuietWaiters || this.window.isFull || this.window.isBusy(this.lastChannel));
  }
  get isOverloaded(): boolean {
    return this.clock.now() - this.refusedAt < OVERLOAD_MS;
  }
  get hasLateWork(): boolean {
    return this.window.all.late > 0;
  }
  get waiting(): number {
    return this.waiters.size;
  }
  private get sharedBytes(): number {
    return Math.max(0, this.waiters.bytes - (this.limits.extraBytes ?? 0));
  }

  /** Returns true if the channel, its group or the user has recently caused a refusal. */
  isOverloadedBy(source: Source): boolean {
    return this.isOverloaded && this.causes.has(this.withGroup(source));
  }

  /** Makes `maxBytes` apply to the waiters of both queues together. */
  shareMemoryWith(other: AdmissionQueue): void {
    this.sibling = other;
    other.sibling = this;
  }

  /**
   * Holds back the large requests of channel groups while connections wait at the API port. Node.js accepts one connection per
   * event-loop iteration, and large requests make the iterations long. The requests of all groups would then wait in the kernel,
   * which gives no fair shares and drops connections from any caller.
   */
  reportPort(isCongested: boolean): void {
    this.congestedSamples = isCongested ? this.congestedSamples + 1 : 0;
  }

  isBusy(channel: string): boolean {
    return this.window.isBusy(channel);
  }

  /** Returns the first of the channels with the most unfinished operations. */
  busiestOf(channels: readonly string[]): string {
    return channels.reduce((a, b) => (this.window.countOf(b) > this.window.countOf(a) ? b : a));
  }

  /** Counts an unfinished operation until `end` is called. Operations that bypass the queue count too. */
  begin(channel?: string, bytes = 0): Operation {
    this.startTicking();
    this.begun++;
    this.lastChannel = channel;
    return this.window.begin(channel, bytes);
  }

  end(operation: Operation): void {
    this.window.end(operation, true);
    this.scheduleStarts();
  }

  /** Like `end`, for an operation whose end says nothing about the cluster's capacity. */
  discard(operation: Operation): void {
    this.window.end(operation, false);
    this.scheduleStarts();
  }

  /** Refuses the waiter now or later, or starts it at the end of an event-loop iteration. */
  wait(waiter: Waiter): void {
    const { overloadWaitMs, maxBytes, extraBytes = 0 } = this.limits;
    const { burstWaitMs = this.limits.burstWaitMs } = waiter;
    const { waitedMs, channelBytes, groupBytes, userBytes } = this.waiters.backlogOf(waiter);
    const isTooSlow = hasDeadline(waiter) && waitedMs >= (this.isOverloadedBy(waiter) ? overloadWaitMs : burstWaitMs);
    const reservedBytes = Math.max(
      channelBytes / CHANNEL_MEMORY_FACTOR,
      groupBytes / GROUP_MEMORY_FACTOR,
      userBytes / USER_MEMORY_FACTOR,
    );
    // If the group already has waiting requests, count this request's bytes too. One more large request could otherwise
    // take all the memory that is reserved for the other groups.
    const addedBytes = groupBytes > 0 ? (waiter.bytes ?? 0) : 0;
    const usedBytes = this.waiters.bytes + addedBytes + (this.sibling?.sharedBytes ?? 0);
    const isFull = waiter.bytes !== null && usedBytes + reservedBytes >= maxBytes + extraBytes;
    if (isTooSlow || isFull) this.refuse(waiter);
    else this.add(waiter);
  }

  /** Waits without a deadline, for a connection that has stopped reading. The returned function leaves the queue. */
  pause(resume: () => void): () => void {
    const source = { user: STREAMS, channel: this.lastChannel };
    const waiter = { ...source, bytes: 0, maxWaitMs: Number.POSITIVE_INFINITY, start: resume, refuse: resume };
    this.add(waiter);
    return () => this.remove(waiter);
  }

  private add(waiter: Waiter): void {
    this.startTicking();
    if (this.waiters.size === 0) this.emptyAt = this.window.all.time;
    this.waiters.add(waiter);
    if (hasDeadline(waiter)) this.arrivals.set(waiter, this.window.all.time);
    this.hasQuietWaiters ||= !this.window.isBusy(waiter.channel);
    this.scheduleStarts();
  }

  private remove(waiter: Waiter): void {
    this.waiters.delete(waiter);
    this.arrivals.delete(waiter);
  }

  private refuse(waiter: Waiter): void {
    if (waiter.isExpired?.()) this.expiredShare += (1 - this.expiredShare) / EXPIRY_SAMPLES;
    if (this.showsOverload(waiter)) this.recordRefusal(waiter);
    this.remove(waiter);
    waiter.refuse();
  }

  /**
   * Returns true if the refusal of this waiter counts as overload. A short deadline can expire in a mere burst or failover, and
   * a client can cancel a call at any time. Frequent expiries in a lasting queue must count, because the queue would otherwise
   * start every request just before its deadline.
   */
  private showsOverload(waiter: Waiter): boolean {
    if (!waiter.isExpired?.()) return !waiter.isCancelled?.();
    const isLasting = this.window.all.time - this.emptyAt >= WAIT_MS;
    return this.isOverloadedBy(waiter) || (isLasting && this.expiredShare >= OVERLOAD_EXPIRED_SHARE);
  }

  private recordRefusal(source: Source): void {
    this.refusedAt = this.clock.now();
    const operations = this.window.countOf(source.channel) + this.waiters.backlogOf(source).channelItems;
    this.onRefused(this.causes.record(this.withGroup(source), operations >= BUSY_OPERATIONS));
  }

  private groupOfSource({ channel, group }: Source): Source['group'] {
    return channel === undefined ? group : this.groupOf(channel);
  }

  private withGroup(source: Source): Source {
    return { user: source.user, channel: source.channel, group: this.groupOfSource(source) };
  }

  /** Includes the unfinished operations, because the publishes of clients cause a backlog without waiting in the queue. */
  private *operationsByGroup(): Iterable<readonly [Source['group'], number]> {
    yield* this.waiters.operationsByGroup();
    for (const [channel, count] of this.window.counts()) yield [this.groupOfSource({ channel }), count];
  }

  /** An operation usually ends inside a callback of the core, which new work must not reenter. */
  private scheduleStarts(): void {
    if (this.waiters.size === 0 || this.isStartScheduled || this.window.isFull) return;
    this.isStartScheduled = true;
    this.clock.defer(() => {
      this.isStartScheduled = false;
      let left = Math.min(this.waiters.size, WAITERS_PER_ITERATION);
      while (left-- > 0 && !this.window.isFull) {
        const hasStarted = this.waiters.startNext(this.hasRoom, this.start);
        this.hasQuietWaiters &&= hasStarted && this.waiters.size > 0;
        if (!hasStarted) return;
      }
      this.scheduleStarts();
    });
  }

  private readonly hasRoom = (channel: Source['channel'], waiter: Waiter): boolean =>
    this.window.hasRoomFor(channel) && !this.isHeldBack(waiter);

  private isHeldBack(waiter: Waiter): boolean {
    const isHolding = this.congestedSamples % FREE_SAMPLE_PERIOD !== 0;
    return isHolding && (waiter.operations ?? 1) > LARGE_OPERATIONS && this.groupOfSource(waiter) !== undefined;
  }

  /** Returns the number of operations that the waiter began. */
  private readonly start = (waiter: Waiter): number => {
    const { begun } = this;
    this.arrivals.delete(waiter);
    if (isAbandoned(waiter)) this.refuse(waiter);
    else {
      this.expiredShare -= this.expiredShare / EXPIRY_SAMPLES;
      waiter.start();
    }
    return this.begun - begun;
  };

  private startTicking(): void {
    if (this.isTicking) return;
    this.isTicking = true;
    this.advance(Number.POSITIVE_INFINITY);
    this.clock.after(TICK_MS, this.tick);
  }

  private advance(maxMs: number): void {
    const now = this.clock.now();
    this.window.advance(Math.min(now - this.tickedAt, maxMs));
    this.tickedAt = now;
  }

  private readonly tick = (): void => {
    this.advance(MAX_TICK_MS);
    this.isTicking = this.window.all.active + this.waiters.size > 0;
    if (this.isTicking) this.clock.after(TICK_MS, this.tick);
    const minSize = this.waiters.size - WAITERS_PER_ITERATION;
    for (const [waiter, since] of this.arrivals) {
      if (this.waiters.size <= minSize) break;
      const waitedMs = this.window.all.time - since;
      if (waitedMs >= (waiter.maxWaitMs ?? WAIT_MS) || isAbandoned(waiter)) this.refuse(waiter);
      else if (waitedMs < WAIT_MS) break;
    }
    this.scheduleStarts();
  };
}
