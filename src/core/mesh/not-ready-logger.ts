/** Says in the log, seldom, why this node is not ready: the same words as in /readyz and in `lumesh members`. */
import type { Clock, Log } from '../ports.js';

const FIRST_MS = 2000;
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

  /** To be called now and then. */
  tick(): void {
    const now = this.clock.now();
    if (now < this.at) return;
    const reasons = this.reasons();
    // It is ready, and finds out at the end of this turn.
    if (reasons.length === 0) return;
    this.at = now + this.pauseMs;
    this.pauseMs = Math.min(2 * this.pauseMs, SELDOM_MS);
    this.log.warn('not ready', { reasons });
  }
}
