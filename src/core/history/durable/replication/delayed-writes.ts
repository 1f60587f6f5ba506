/**
 * Holds writes that no delivery waits for until the leader's next publish on any channel, so that they share its frames and
 * syncs. At low rates, those cost much more than the writes themselves.
 */

import type { Cancel, Clock } from '../../../ports.js';

const MAX_DELAY_MS = 50;
/** Maximum number of delayed writes. A larger batch would slow down the publish with which it is synced to disk. */
const MAX_WRITES = 16;

export class DelayedWrites {
  private readonly writes: (() => void)[] = [];
  private cancelTimer: Cancel = () => {};

  constructor(private readonly clock: Clock) {}

  /** Calls `write` once, possibly before it returns. */
  add(write: () => void): void {
    const count = this.writes.push(write);
    if (count === 1) this.cancelTimer = this.clock.after(MAX_DELAY_MS, () => this.release());
    else if (count === MAX_WRITES) this.release();
  }

  release(): void {
    if (this.writes.length === 0) return;
    this.cancelTimer();
    for (const write of this.writes.splice(0)) write();
  }
}
