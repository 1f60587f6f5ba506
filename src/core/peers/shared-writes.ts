/**
 * Lets a frame that is not urgent wait for the next write to its peer. A separate write costs both nodes far more than
 * the frame does. Frames wait only on a busy lane, because on another one they would be written alone anyway.
 */
import type { Cancel, Clock } from '../ports.js';

const MAX_WAIT_MS = 50;
/** A lane is busy if it had this many writes within this time. */
const BUSY_WRITES = 16;
const BUSY_MS = 250;

export class SharedWrites {
  private writes = 0;
  private countedSince = Number.NEGATIVE_INFINITY;
  private busyUntil = Number.NEGATIVE_INFINITY;
  private cancelTimer: Cancel | null = null;

  /** `wake` schedules a write at the end of the event-loop iteration. */
  constructor(private readonly wake: () => void) {}

  /** Ensures that a write follows soon. */
  request(clock: Pick<Clock, 'now' | 'after'>): void {
    if (this.cancelTimer !== null) return;
    if (clock.now() >= this.busyUntil) return this.wake();
    this.cancelTimer = clock.after(MAX_WAIT_MS, () => {
      this.cancelTimer = null;
      this.wake();
    });
  }

  written(now: number): void {
    this.cancelTimer?.();
    this.cancelTimer = null;
    if (++this.writes % BUSY_WRITES !== 0) return;
    if (now - this.countedSince <= BUSY_MS) this.busyUntil = now + BUSY_MS;
    this.countedSince = now;
  }
}
