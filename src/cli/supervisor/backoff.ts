/** Computes the restart delay for a crashed worker, and decides when to stop restarting it. */

/** The delay starts at FIRST_MS and doubles after each crash, up to LAST_MS. */
const FIRST_MS = 250;
const LAST_MS = 10_000;
/** The crash count resets after a worker has been ready for this long. */
const STABLE_MS = 60_000;
/** A worker is not restarted after this many consecutive crashes. */
export const MAX_CRASHES = 5;

export class Backoff {
  private crashes = 0;
  private readyAt: number | null = null;

  ready(now: number): void {
    this.readyAt = now;
  }

  /** Records a crash. Returns the restart delay in milliseconds, or null if the worker should not be restarted. */
  died(now: number): number | null {
    if (this.readyAt !== null && now - this.readyAt >= STABLE_MS) this.crashes = 0;
    this.readyAt = null;
    this.crashes++;
    if (this.crashes >= MAX_CRASHES) return null;
    return Math.min(FIRST_MS * 2 ** (this.crashes - 1), LAST_MS);
  }
}
