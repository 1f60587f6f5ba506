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
  private lastSecond: number;
  private cancel: Cancel;

  constructor(private readonly clock: Clock) {
    this.lastSecond = this.now;
    this.cancel = clock.after(SECOND_MS, this.tick);
  }

  /** The monotonic time in whole seconds. */
  get now(): number {
    return Math.floor(this.clock.now() / SECOND_MS);
  }

  /** Schedules the entry for `second`, or for the next tick if that has passed. Replaces its earlier schedule. */
  schedule(entry: TimerEntry, second: number): void {
    const due = Math.max(second, this.lastSecond + 1);
    if (entry.due === due) return;
    entry.due = due;
    const list = this.lists.get(due);
    if (list) list.push(entry);
    else this.lists.set(due, [entry]);
  }

  stop(): void {
    this.cancel();
  }

  private readonly tick = (): void => {
    this.cancel = this.clock.after(SECOND_MS, this.tick);
    const { now } = this;
    while (this.lastSecond < now) {
      this.lastSecond++;
      const list = this.lists.get(this.lastSecond) ?? [];
      this.lists.delete(this.lastSecond);
      for (const entry of list) {
        if (entry.due !== this.lastSecond) continue;
        entry.due = 0;
        entry.tick(now);
      }
    }
  };
}
