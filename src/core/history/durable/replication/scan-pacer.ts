/**
 * Times the pauses of a term's background scans. A term begins when a node fails, leaves or joins, so its first scans would
 * compete with the clients that reconnect. A pause is extended if its timer is late, or if clients subscribe during it.
 */
import type { Clock } from '../../../ports.js';

/** Pauses are extended only this early in a term, because expiry and forwarding need their scans under any load. */
const YIELD_MS = 60_000;
const BUSY_DELAY_MS = 10;
/** The extension, as a multiple of the timer's delay, and its maximum. */
const EXTENSION_FACTOR = 30;
const MAX_EXTENSION_MS = 2000;
const EXTENSION_PER_LOGIN_MS = 20;

export class ScanPacer {
  /** The number of consumer subscribes that this node has served in the term. */
  logins = 0;
  private readonly yieldsUntil: number;

  constructor(private readonly clock: Clock) {
    this.yieldsUntil = clock.now() + YIELD_MS;
  }

  pause(ms: number, resume: () => void): void {
    const dueAt = this.clock.now() + ms;
    const loginsBefore = this.logins;
    this.clock.after(ms, () => {
      const delayMs = this.clock.now() - dueAt;
      const forLoadMs = delayMs < BUSY_DELAY_MS ? 0 : EXTENSION_FACTOR * delayMs;
      const extensionMs = Math.max(forLoadMs, EXTENSION_PER_LOGIN_MS * (this.logins - loginsBefore));
      if (extensionMs === 0 || dueAt >= this.yieldsUntil) resume();
      else this.clock.after(Math.min(extensionMs, MAX_EXTENSION_MS), resume);
    });
  }
}
