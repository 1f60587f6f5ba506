/**
 * Paces the subscribes to maps, because each one gets the whole map in one reply. A reply counts toward the replay budget
 * until the subscriber's send buffer has drained. While the budget is spent, subscribes start at a fixed low rate, so
 * stalled subscribers make the others slower but never stop them.
 */
import type { Cancel, Clock } from '../../ports.js';
import type { ReplayBudget } from '../client/replay-budget.js';

interface Waiting {
  readonly bytes: number;
  readonly start: () => void;
}

const TRICKLE_MS = 10;

export class Admission {
  private readonly waiting = new Set<Waiting>();
  private isTicking = false;
  private isStarting = false;

  constructor(
    private readonly clock: Clock,
    private readonly budget: ReplayBudget,
  ) {}

  /** Charges `bytes` and calls `start`, now or later, unless the returned function is called first. */
  request(bytes: number, start: () => void): Cancel {
    const waiting = { bytes, start };
    this.waiting.add(waiting);
    this.startWaiting(0);
    return () => this.waiting.delete(waiting);
  }

  release(bytes: number): void {
    this.budget.release(bytes);
    this.startWaiting(0);
  }

  private startWaiting(beyondBudget: number): void {
    if (this.isStarting) return;
    this.isStarting = true;
    let left = beyondBudget;
    for (const waiting of this.waiting) {
      if (this.budget.isSpent && left-- <= 0) break;
      this.waiting.delete(waiting);
      this.budget.charge(waiting.bytes);
      waiting.start();
    }
    this.isStarting = false;
    if (this.waiting.size === 0 || this.isTicking) return;
    this.isTicking = true;
    this.clock.after(TRICKLE_MS, () => {
      this.isTicking = false;
      this.startWaiting(1);
    });
  }
}
