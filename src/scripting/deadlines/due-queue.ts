/** The due deadlines of one map that this node has not claimed yet, and the limits on its running attempts. */
import { LinkedMap } from '../../core/util/linked-map.js';
import { retainedText } from '../../runtime/retained.js';
import { RetryQueue } from './retry-queue.js';
import type { DueDeadline } from './schedule.js';

/** The number of deadlines that a poll queues. It applies separately to first attempts and to each queue of retries. */
const BATCH = 500;
/** Each poll reads the changes of the whole map, so a backlog of fast handlers costs less in larger batches. */
const FAST_BATCH = 750;
const MAX_FAST_FAILURES = 10_000;
/** A handler that takes longer may be waiting for an overloaded service. */
const FAST_MS = 1000;

export interface AttemptResult {
  readonly isSuccess: boolean;
  readonly durationMs: number;
}

export class DueQueue {
  /** The oldest deadline is last. */
  private firstAttempts: DueDeadline[] = [];
  /** The retries of attempts that failed quickly on this node. They must not wait for handlers that time out. */
  private readonly fastRetries = new RetryQueue();
  private readonly otherRetries = new RetryQueue();
  /** The number of the attempt that failed quickly, by the key of its deadline. */
  private readonly fastFailures = new LinkedMap<string, number>(MAX_FAST_FAILURES);
  /** The running attempts. A retry has the queue from which it came. */
  private readonly running = new Map<DueDeadline, RetryQueue | null>();
  /** True if the last batch was full, and no handler has failed or been slow since then. */
  private isKeepingUp = false;

  /** The number of deadlines of each kind that the next call of `fill` takes. */
  get batchSize(): number {
    return this.isKeepingUp && this.running.size + this.firstAttempts.length === 0 ? FAST_BATCH : BATCH;
  }

  /** Replaces the waiting deadlines. The list must have the oldest first. */
  fill(due: readonly DueDeadline[]): void {
    const { batchSize } = this;
    const [first, fast, other]: DueDeadline[][] = [[], [], []];
    for (const deadline of due) {
      const { key, attempts } = deadline.stored;
      if (attempts === 0) first.push(deadline);
      else if (this.fastFailures.get(key) === attempts) fast.push(deadline);
      else other.push(deadline);
    }
    this.isKeepingUp = first.length >= BATCH;
    this.firstAttempts = first.slice(0, batchSize).reverse();
    this.fastRetries.fill(fast, batchSize);
    this.otherRetries.fill(other, batchSize);
  }

  /** Returns the number of deadlines that `take` would return in a row. `concurrency` replaces the limits of the retries. */
  countStartable(concurrency: number | undefined): number {
    const isLimited = concurrency === undefined;
    const count =
      this.firstAttempts.length +
      this.fastRetries.countStartable(isLimited) +
      this.otherRetries.countStartable(isLimited);
    return isLimited ? count : Math.min(count, Math.max(0, concurrency - this.running.size));
  }

  /** Like `countStartable`, without the first attempts that have no limit, because the poll has started them all. */
  countUnblocked(concurrency: number | undefined): number {
    return this.countStartable(concurrency) - (concurrency === undefined ? this.firstAttempts.length : 0);
  }

  /** Returns the oldest of the queues' next deadlines that the limits allow. It counts as running until `release`. */
  take(concurrency: number | undefined): DueDeadline | undefined {
    if (this.countStartable(concurrency) === 0) return undefined;
    let source: RetryQueue | null = null;
    let oldestAt = this.firstAttempts.at(-1)?.stored.at ?? Number.POSITIVE_INFINITY;
    for (const queue of [this.fastRetries, this.otherRetries]) {
      if (queue.countStartable(concurrency === undefined) === 0 || queue.next!.stored.at >= oldestAt) continue;
      source = queue;
      oldestAt = queue.next!.stored.at;
    }
    const deadline = source?.take() ?? this.firstAttempts.pop()!;
    this.running.set(deadline, source);
    return deadline;
  }

  /** Stops counting a running retry against the limit, so that handlers that never return cannot block all retries. */
  markOverrun(deadline: DueDeadline): void {
    this.running.get(deadline)?.running.delete(deadline);
  }

  /** `result` is null if the handler has not run. */
  release(deadline: DueDeadline, result: AttemptResult | null): void {
    const source = this.running.get(deadline);
    this.running.delete(deadline);
    source?.running.delete(deadline);
    if (result === null) return;
    const { key, attempts } = deadline.stored;
    const isFast = result.durationMs < FAST_MS;
    if (!(result.isSuccess && isFast)) this.isKeepingUp = false;
    if (isFast && !result.isSuccess) this.fastFailures.set(retainedText(key), attempts + 1);
    else this.fastFailures.delete(key);
    source?.adjustLimit(result.isSuccess, isFast);
  }
}
