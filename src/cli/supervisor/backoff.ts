/** When a process that died is started again, and when that is given up: numbers only. */

/** Waits of a place whose process died before it had lived long: doubling from the first to the last. */
const FIRST_MS = 250;
const LAST_MS = 10_000;
/** After a process was ready for so long, its earlier deaths count no more. */
const LONG_MS = 60_000;
/** After so many deaths in a row, none of them after a long life, the process is not started again. */
export const MAX_CRASHES = 5;

export class Backoff {
  private deaths = 0;
  private readyAt: number | null = null;

  ready(now: number): void {
    this.readyAt = now;
  }

  /** Milliseconds until the next start; null when there should be none. */
  died(now: number): number | null {
    if (this.readyAt !== null && now - this.readyAt >= LONG_MS) this.deaths = 0;
    this.readyAt = null;
    this.deaths++;
    if (this.deaths >= MAX_CRASHES) return null;
    return Math.min(FIRST_MS * 2 ** (this.deaths - 1), LAST_MS);
  }
}
