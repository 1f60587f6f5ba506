/**
 * Repeats a query for many subscriptions in the background, because a failed leader may not have sent its last notices,
 * and a restored leader may not know that this node wants them.
 */

import type { Clock } from '../../../ports.js';

/**
 * The delay before the first query. It lets the channels find their new leaders, and gives priority to reconnecting
 * clients.
 */
const FIRST_PAUSE_MS = 2000;
const PAUSE_MS = 100;
const MAX_IN_FLIGHT = 64;

export class PositionChecks<Subscription> {
  private readonly due = new Set<Subscription>();
  private inFlight = 0;
  private isScheduled = false;

  constructor(
    private readonly clock: Clock,
    private readonly check: (subscription: Subscription, done: () => void) => void,
  ) {}

  add(subscription: Subscription): void {
    this.due.add(subscription);
    this.schedule(FIRST_PAUSE_MS);
  }

  delete(subscription: Subscription): void {
    this.due.delete(subscription);
  }

  private schedule(ms: number): void {
    if (this.isScheduled || this.due.size === 0) return;
    this.isScheduled = true;
    this.clock.after(ms, () => {
      let room = Math.min(this.due.size, MAX_IN_FLIGHT - this.inFlight);
      for (const subscription of this.due) {
        if (room-- <= 0) break;
        this.due.delete(subscription);
        this.inFlight++;
        this.check(subscription, () => this.inFlight--);
      }
      this.isScheduled = false;
      this.schedule(PAUSE_MS);
    });
  }
}
