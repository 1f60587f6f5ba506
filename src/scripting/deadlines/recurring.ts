/** Deadlines that a script declares with `every`. They are due at the multiples of their interval in Unix time. */
import type { MapWrite } from '../../core/message/map.js';
import type { Schedule } from './schedule.js';
import { encodeDeadline, newDeadline } from './stored-deadline.js';

/** A stored time may exceed the interval by this much, because the clocks of the nodes differ. */
const CLOCK_MARGIN_MS = 60_000;

export class Recurrence {
  /** The time of the declaration, until a poll has found the deadline stored. */
  private declaredAt: number | null;

  constructor(
    private readonly name: string,
    private readonly intervalMs: number,
    now: number,
  ) {
    this.declaredAt = now;
  }

  timeAfter(time: number): number {
    return (Math.floor(time / this.intervalMs) + 1) * this.intervalMs;
  }

  /** Returns the write that creates a missing deadline, or moves one that was stored with a longer interval. */
  correction(schedule: Schedule, now: number): MapWrite | null {
    const key = this.name;
    const found = schedule.find(key);
    const set = (time: number) =>
      ({ op: 'set', key, data: encodeDeadline(newDeadline(this.timeAfter(time), 'null')), binary: false }) as const;
    // The clock may have been wrong at the declaration, so that time is used only within the last interval.
    if (found === undefined)
      return { ...set(Math.min(now, Math.max(this.declaredAt ?? now, now - this.intervalMs))), only: 'new' };
    const { at, attempts } = found.stored;
    if (this.declaredAt !== null && attempts === 0 && at > now + this.intervalMs + CLOCK_MARGIN_MS)
      return { ...set(now), ifUnchangedSince: found.position };
    this.declaredAt = null;
    return null;
  }
}
