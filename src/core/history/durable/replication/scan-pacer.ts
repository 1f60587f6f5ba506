/**
 * Times the pauses of a term's background scans. A term begins when a node fails, leaves or joins, so its first scans would
 * compete with the clients that reconnect. A late timer shows that the node is busy, and the pause is then extended.
 */
import type { Clock } from '../../../ports.js';

/** Pauses are extended only this early in a term, because expiry and forwarding need their scans under any load. */
const YIELD_MS = 60_000;
const BUSY_DELAY_MS = 10;
/** The extension, as a multiple of the timer's delay, and its maximum. */
const EXTENSION_FACTOR = 30;
const MAX_EXTENSION_MS = 2000;

export class ScanPacer {
  private readonly yieldsUntil: number;

  constructor(private readonly clock: Clock) {
    this.yieldsUntil = clock.now() + YIELD_MS;
  }

  pause(ms: number, resume: () => void): void {
    const dueAt = this.clock.now() + ms;
    this.clock.after(ms, () => {
      const delayMs = this.clock.now() - dueAt;
      if (delayMs < BUSY_DELAY_MS || dueAt >= this.yieldsUntil) resume();
      else this.clock.after(Math.min(EXTENSION_FACTOR * delayMs, MAX_EXTENSION_MS), resume);
    });
  }
}
