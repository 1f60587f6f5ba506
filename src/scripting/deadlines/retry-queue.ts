/** Due retries that share a limit on how many of them run at once. */
import type { DueDeadline } from './schedule.js';

/** The number of retries that run at once at first. */
const MIN_RETRIES = 8;
const MAX_RETRIES = 500;

export class RetryQueue {
  /** The running retries that count toward the limit. */
  readonly running = new Set<DueDeadline>();
  /** The next retry is last. */
  private waiting: DueDeadline[] = [];
  private taken = 0;
  /**
   * Keeps the retries from overloading the service that made their first attempts fail. Like the congestion window of
   * TCP, it grows quickly while retries end fast, grows slowly while they succeed late, and shrinks if they fail late.
   */
  private limit = MIN_RETRIES;

  get next(): DueDeadline | undefined {
    return this.waiting.at(-1);
  }

  /**
   * Replaces the waiting retries with up to `count` of `oldestFirst`. The order alternates between the oldest retry and
   * the newest with the fewest attempts, so that a single failure does not wait behind a backlog that keeps failing.
   */
  fill(oldestFirst: readonly DueDeadline[], count: number): void {
    const newestFirst = oldestFirst.toReversed().sort((a, b) => a.stored.attempts - b.stored.attempts);
    const orders = this.taken % 2 === 0 ? [oldestFirst, newestFirst] : [newestFirst, oldestFirst];
    const chosen = new Set<DueDeadline>();
    for (let i = 0; chosen.size < Math.min(count, oldestFirst.length); i++) chosen.add(orders[i % 2][i >> 1]);
    this.waiting = [...chosen].reverse();
    if (chosen.size + this.running.size === 0) this.limit = MIN_RETRIES;
  }

  countStartable(isLimited: boolean): number {
    const { length } = this.waiting;
    return isLimited ? Math.min(length, Math.max(0, Math.floor(this.limit) - this.running.size)) : length;
  }

  take(): DueDeadline {
    const deadline = this.waiting.pop()!;
    this.taken++;
    this.running.add(deadline);
    return deadline;
  }

  adjustLimit(isSuccess: boolean, isFast: boolean): void {
    const slowStep = isSuccess ? 1 / this.limit : -1;
    this.limit = Math.min(MAX_RETRIES, Math.max(MIN_RETRIES, this.limit + (isFast ? 1 : slowStep)));
  }
}
