/**
 * Shares the event loop among connections, so that a flooding client cannot starve other clients, gossip or health
 * checks.
 *
 * New input is handled immediately for one time slice. A connection with work left joins the run queue, which is served
 * last in each tick. The queue's time budget is 25% of the time that the other connections used, or twice its previous
 * budget if no others were active. All connections wait while the output throttle is full.
 */
import { ENDLESS, type OutputThrottle } from '../core/ports.js';
import type { Admission } from './admission.js';
import type { AdmissionQueue } from './admission-queue.js';
import { InboundBudget, type InboundSource } from './inbound-budget.js';

/** A connection with input to process. */
export interface Schedulable {
  /** True for a stream of requests. While an admission queue is closed, a stream that adds to its load is not read. */
  readonly isStream?: true;
  /** Processes a few microseconds of input. Returns true if more remains. */
  runSlice(): boolean;
  /** Flushes pending output at the end of the time slice. */
  endSlice(): void;
}

/** Length of one connection's time slice. */
const SLICE_MS = 0.5;
/** The time budget per tick for new input. Deferred input has a separate budget of the same size. */
const TICK_BUDGET_MS = 5;
/** The run queue gets this fraction of the time that other connections used, up to MAX_QUEUE_MS. */
const QUEUE_FRACTION = 1 / 4;
const MAX_QUEUE_MS = 2;

/** Returns the queue if a stream has added to its earlier count of `begun` operations, and must now pause. */
function ifClosedSince(queue: AdmissionQueue | undefined, begun: number | undefined): AdmissionQueue | null {
  return queue !== undefined && queue.begun !== begun && queue.mustPause ? queue : null;
}

export class FairScheduler {
  /** Connections whose new input has not had a time slice yet. */
  private readonly deferred = new Set<Schedulable>();
  /** Connections that used their time slice and have work left, in service order. */
  private readonly runQueue = new Set<Schedulable>();
  /** Streams that wait in the admission queue, each with the function that leaves it. */
  private readonly paused = new Map<Schedulable, () => void>();
  /** Time spent outside the run queue in this tick. */
  private spentMs = 0;
  /** The part of `spentMs` used by connections that are not in the run queue. */
  private othersMs = 0;
  /** The run queue's time budget in the previous tick. */
  private queueBudgetMs = MAX_QUEUE_MS;
  private tickScheduled = false;
  private current: Schedulable | null = null;
  /** The last connection that was served immediately. */
  private lastServed: Schedulable | null = null;

  constructor(
    private readonly now: () => number,
    private readonly throttle: OutputThrottle = ENDLESS,
    private readonly inboundBudget = new InboundBudget(),
    private readonly admission?: Pick<Admission, 'requests' | 'routing'>,
  ) {}

  /**
   * Serves the connection now if this tick has time left and no connection is deferred. Otherwise it is deferred too, so
   * that new input is served in order of arrival. Queued connections keep their position.
   */
  wake(task: Schedulable): void {
    if (task === this.current || this.deferred.has(task) || this.runQueue.has(task) || this.paused.has(task)) return;
    const isBusy = this.spentMs >= TICK_BUDGET_MS || this.throttle.isFull || this.current !== null;
    if (isBusy || this.deferred.size > 0) this.deferred.add(task);
    else this.serveNow(task);
    this.scheduleTick();
  }

  /** Like `wake`, but never serves the connection before the call returns. */
  enqueue(task: Schedulable): void {
    if (!this.runQueue.has(task) && !this.paused.has(task)) this.deferred.add(task);
    this.scheduleTick();
  }

  /** Returns true during the connection's time slice. */
  isServing(task: Schedulable): boolean {
    return task === this.current;
  }

  /** Records the size of the sender's partial request. */
  recordPartial(sender: InboundSource, bytes: number): void {
    this.inboundBudget.update(sender, bytes);
  }

  /** Removes a closed connection. */
  forget(task: Schedulable): void {
    this.inboundBudget.forget(task);
    if (task === this.lastServed) this.lastServed = null;
    this.deferred.delete(task);
    this.runQueue.delete(task);
    this.paused.get(task)?.();
    this.paused.delete(task);
  }

  /**
   * Serves a connection immediately. If it was also the last one served, it gets a longer slice, so that its publishes
   * are batched into fewer writes.
   */
  private serveNow(task: Schedulable): void {
    const ms = this.runFor(task, task === this.lastServed ? MAX_QUEUE_MS : SLICE_MS);
    this.lastServed = task;
    this.spentMs += ms;
    if (!this.runQueue.has(task)) this.othersMs += ms;
  }

  /** Runs one time slice and returns its duration. */
  private runFor(task: Schedulable, ms: number): number {
    const start = this.now();
    let more: boolean;
    let closed: AdmissionQueue | null;
    const admission = task.isStream && this.admission;
    const requestsBegun = admission?.requests.begun;
    const routingBegun = admission?.routing.begun;
    this.current = task;
    do {
      more = task.runSlice();
      closed = ifClosedSince(admission?.requests, requestsBegun) ?? ifClosedSince(admission?.routing, routingBegun);
    } while (more && closed === null && !this.throttle.isFull && this.now() - start < ms);
    this.current = null;
    if (closed !== null) this.pause(task, closed);
    task.endSlice();
    if (more && closed === null && !this.deferred.has(task)) this.runQueue.add(task);
    return this.now() - start;
  }

  private pause(task: Schedulable, admission: AdmissionQueue): void {
    const resume = (): void => {
      this.paused.delete(task);
      this.wake(task);
    };
    this.paused.set(task, admission.pause(resume));
  }

  private scheduleTick(): void {
    if (this.tickScheduled) return;
    this.tickScheduled = true;
    if (this.throttle.isFull) this.throttle.whenFree(this.tick);
    else setImmediate(this.tick);
  }

  private readonly tick = (): void => {
    this.tickScheduled = false;
    // Deferred connections get a separate budget, because new input may have used up its own.
    this.spentMs = 0;
    for (const task of this.deferred) {
      if (this.spentMs >= TICK_BUDGET_MS || this.throttle.isFull) break;
      this.deferred.delete(task);
      this.serveNow(task);
    }
    this.serveQueue();
    // Input that arrives before the next tick gets a new budget.
    this.spentMs = 0;
    if (this.deferred.size + this.runQueue.size > 0) this.scheduleTick();
  };

  private serveQueue(): void {
    this.queueBudgetMs = Math.min(
      MAX_QUEUE_MS,
      this.othersMs > 0 ? this.othersMs * QUEUE_FRACTION : this.queueBudgetMs * 2,
    );
    this.othersMs = 0;
    let left = this.queueBudgetMs;
    // A connection with work left is appended to the queue, so this loop can reach it again.
    for (const task of this.runQueue) {
      this.runQueue.delete(task);
      left -= this.runFor(task, left);
      if (left <= 0 || this.throttle.isFull) break;
    }
  }
}
