/** Which clients have something due at which second (a ping, the end of a token): one timer for all of them. */
import type { Cancel, Clock } from '../../core/ports.js';

const SECOND_MS = 1000;

export interface TimerEntry {
  /** The second for which it is listed; entries for others are old. */
  due: number;
  /** Does what is due, and lists itself again. */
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

  /** In whole seconds, on a clock that nobody sets. */
  get now(): number {
    return Math.floor(this.clock.now() / SECOND_MS);
  }

  /** Lists it for that second, or for the next one where that has passed; an earlier entry counts no more. */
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
