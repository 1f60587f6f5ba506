/** The clock of one process. It has an arbitrary origin and runs slightly fast or slow. */
import type { Cancel, Clock } from '../../core/ports.js';
import type { Host, VirtualTime } from './time.js';

export class SkewedClock implements Clock {
  private turn: (() => void)[] = [];

  constructor(
    private readonly time: VirtualTime,
    private readonly host: Host,
    /** The clock's rate relative to virtual time. */
    private readonly rate: number,
    private readonly zero: number,
  ) {}

  now(): number {
    return this.zero + this.time.elapsed * this.rate;
  }

  /** Follows Node.js timers: a delay below 1 ms or above 2^31 - 1 ms becomes 1 ms, during which frames may arrive. */
  after(ms: number, fn: () => void): Cancel {
    const wait = ms >= 1 && ms < 2 ** 31 ? ms : 1;
    const event = this.time.at(this.time.now + wait / this.rate, this.host, fn, true);
    return () => {
      event.fn = null;
    };
  }

  defer(fn: () => void): void {
    this.turn.push(fn);
  }

  /** True if callbacks are deferred to the end of the turn. */
  get open(): boolean {
    return this.turn.length > 0;
  }

  /** Runs the deferred callbacks. Callbacks that they defer run in the next turn. */
  endTurn(): void {
    const due = this.turn;
    this.turn = [];
    for (const fn of due) fn();
  }
}
