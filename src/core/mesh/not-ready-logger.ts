/** Logs why this node is not ready, at growing intervals. The reasons are the same as in /readyz. */
import type { Clock, Log } from '../ports.js';

const FIRST_MS = 2000;
/** The first two lines are not warnings, because nodes that start together wait a few seconds for each other. */
const WARN_FROM_PAUSE_MS = 4 * FIRST_MS;
const SELDOM_MS = 60_000;

export class NotReadyLogger {
  private pauseMs = FIRST_MS;
  private at: number;

  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly log: Log,
    private readonly reasons: () => readonly string[],
  ) {
    this.at = clock.now() + FIRST_MS;
  }

  /** Logs the reasons if the interval has passed. Call it periodically. */
  tick(): void {
    const now = this.clock.now();
    if (now < this.at) return;
    const reasons = this.reasons();
    // Without any reasons, the node becomes ready at the end of this event-loop iteration.
    if (reasons.length === 0) return;
    const level = this.pauseMs < WARN_FROM_PAUSE_MS ? 'info' : 'warn';
    this.at = now + this.pauseMs;
    this.pauseMs = Math.min(2 * this.pauseMs, SELDOM_MS);
    this.log[level]('this node is not ready for clients yet', { reasons });
  }
}
