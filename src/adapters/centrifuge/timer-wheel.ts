/** Schedules the pings and expiry checks of all clients with one timer, at a resolution of one second. */
import type { Cancel, Clock } from '../../core/ports.js';

const SECOND_MS = 1000;

export interface TimerEntry {
  /** The second for which the entry is scheduled. Its occurrences in other slots are stale. */
  due: number;
  /** Runs the work that is due. The entry must reschedule itself. */
  tick(second: number): void;
}

export class TimerWheel {
  private readonly lists = new Map<number, TimerEntry[]>();
  private done: number;
  private cancel: Cancel;

  constructor(private readonly clock: Clock) {
    this.done = this.now;
    this.cancel = clock.after(SECOND_MS, this.tick);
  }

  /** The monotonic time in whole seconds. */
  get now(): number {
    return Math.floor(this.clock.now() / SECOND_MS);
  }

  /** Schedules the entry for `second`, or for the next tick if that has passed. Replaces its earlier schedule. */
  list(who: TimerEntry, second: number): void {
    const due = Math.max(second, this.done + 1);
    if (who.due === due) return;
    who.due = due;
    const list = this.lists.get(due);
    if (list) list.push(who);
    else this.lists.set(due, [who]);
  }

  stop(): void {
    this.cancel();
  }

  private readonly tick = (): void => {
    this.cancel = this.clock.after(SECOND_MS, this.tick);
    const { now } = this;
    while (this.done < now) {
      this.done++;
      const list = this.lists.get(this.done) ?? [];
      this.lists.delete(this.done);
      for (const who of list) {
        if (who.due !== this.done) continue;
        who.due = 0;
        who.tick(now);
      }
    }
  };
}
