/** The due deadlines of one map that this node has not claimed yet, and the limits on its running attempts. */
import type { DueDeadline } from './schedule.js';

/** The number of deadlines that a poll queues. It applies separately to first attempts and to retries. */
const BATCH = 500;
/** Each poll reads the changes of the whole map, so a backlog of fast handlers costs less in larger batches. */
const FAST_BATCH = 750;
/** The number of retries that a node runs at once at first, unless the script sets `concurrency`. */
const MIN_RETRIES = 8;
const MAX_RETRIES = 500;
/** A handler that takes longer may be waiting for an overloaded service. */
const FAST_MS = 1000;

export interface AttemptResult {
  readonly isSuccess: boolean;
  readonly durationMs: number;
}

export class DueQueue {
  /** Both lists have the oldest deadline last. */
  private firstAttempts: DueDeadline[] = [];
  private retries: DueDeadline[] = [];
  private running = 0;
  private runningRetries = 0;
  /** The running retries that `runningRetries` no longer counts. */
  private readonly overruns = new Set<DueDeadline>();
  /**
   * Keeps the retries from overloading the service that made their first attempts fail. Like the congestion window of
   * TCP, it grows quickly while retries end fast, grows slowly while they succeed late, and shrinks if they fail late.
   */
  private retryLimit = MIN_RETRIES;
  /** True if the last batch was full, and no handler has failed or been slow since then. */
  private isKeepingUp = false;

  /** The number of deadlines of each kind that the next call of `fill` may receive. */
  get batchSize(): number {
    return this.isKeepingUp && this.running + this.firstAttempts.length === 0 ? FAST_BATCH : BATCH;
  }

  /** Replaces the waiting deadlines. Both lists must have the oldest first. */
  fill(firstAttempts: DueDeadline[], retries: DueDeadline[]): void {
    this.isKeepingUp = firstAttempts.length >= BATCH;
    this.firstAttempts = firstAttempts.reverse();
    this.retries = retries.reverse();
    if (retries.length + this.runningRetries === 0) this.retryLimit = MIN_RETRIES;
  }

  /** Returns the number of deadlines that `take` would return in a row. */
  countStartable(concurrency: number | undefined): number {
    const { firstAttempts, retries } = this;
    if (concurrency === undefined) return firstAttempts.length + Math.min(retries.length, this.freeRetries);
    return Math.min(firstAttempts.length + retries.length, Math.max(0, concurrency - this.running));
  }

  /** Like `countStartable`, without the first attempts that have no limit, because the poll has started them all. */
  countUnblocked(concurrency: number | undefined): number {
    return this.countStartable(concurrency) - (concurrency === undefined ? this.firstAttempts.length : 0);
  }

  /** Returns the oldest deadline that the limits allow. It counts as running until it is passed to `release`. */
  take(concurrency: number | undefined): DueDeadline | undefined {
    if (this.countStartable(concurrency) === 0) return undefined;
    const first = this.firstAttempts.at(-1);
    const retry = concurrency !== undefined || this.freeRetries > 0 ? this.retries.at(-1) : undefined;
    this.running++;
    if (retry === undefined || (first !== undefined && first.stored.at <= retry.stored.at))
      return this.firstAttempts.pop();
    this.runningRetries++;
    return this.retries.pop();
  }

  /** Stops counting a running retry against the limit, so that handlers that never return cannot block all retries. */
  markOverrun(deadline: DueDeadline): void {
    if (deadline.stored.attempts === 0 || this.overruns.has(deadline)) return;
    this.overruns.add(deadline);
    this.runningRetries--;
  }

  /** `result` is null if the handler has not run. */
  release(deadline: DueDeadline, result: AttemptResult | null): void {
    this.running--;
    if (result !== null && !(result.isSuccess && result.durationMs < FAST_MS)) this.isKeepingUp = false;
    if (deadline.stored.attempts === 0) return;
    const hadOverrun = this.overruns.delete(deadline);
    if (!hadOverrun) this.runningRetries--;
    if (result === null) return;
    const slowStep = result.isSuccess ? 1 / this.retryLimit : -1;
    const limit = this.retryLimit + (result.durationMs < FAST_MS ? 1 : slowStep);
    this.retryLimit = Math.min(MAX_RETRIES, Math.max(MIN_RETRIES, limit));
  }

  private get freeRetries(): number {
    return Math.max(0, Math.floor(this.retryLimit) - this.runningRetries);
  }
}
