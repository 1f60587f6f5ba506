/** Deadlines that a script declares with `every`. They are due at the multiples of their interval in Unix time. */
import type { MapWrite } from '../../core/message/map.js';
import type { DueDeadline, Schedule } from './schedule.js';
import { encodeDeadline, isRecurring, newDeadline, type StoredDeadline, withRecurrence } from './stored-deadline.js';

/** A stored time may exceed the interval by this much, because the clocks of the nodes differ. */
const CLOCK_MARGIN_MS = 60_000;
/** The delay before a node asks the others about a due deadline that it does not declare. One of them may be restarting. */
const UNDECLARED_WAIT_MS = 20_000;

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

  /** Returns the write that creates a missing deadline, moves one that has a longer interval, or marks one as recurring. */
  correction(schedule: Schedule, now: number): MapWrite | null {
    const key = this.name;
    const found = schedule.find(key);
    const write = (stored: StoredDeadline) =>
      ({
        op: 'set',
        key,
        data: encodeDeadline({ ...stored, json: withRecurrence(stored.json, true) }),
        binary: false,
      }) as const;
    const set = (time: number) => write(newDeadline(this.timeAfter(time), 'null'));
    // The clock may have been wrong at the declaration, so that time is used only within the last interval.
    if (found === undefined)
      return { ...set(Math.min(now, Math.max(this.declaredAt ?? now, now - this.intervalMs))), only: 'new' };
    const { at, attempts } = found.stored;
    if (this.declaredAt !== null && attempts === 0 && at > now + this.intervalMs + CLOCK_MARGIN_MS)
      return { ...set(now), ifUnchangedSince: found.position };
    this.declaredAt = null;
    return attempts > 0 || isRecurring(found.stored)
      ? null
      : { ...write(found.stored), ifUnchangedSince: found.position };
  }
}

interface Undeclared {
  /** The time at which this node next asks whether any member declares the deadline. */
  askAt: number;
  isRemoved: boolean;
}

const attemptIdOf = ({ stored }: DueDeadline): string => `${stored.key} ${stored.attempts}`;

/** Leaves the recurring deadlines that this node does not declare to the nodes that do, as during a rollout. */
export class UndeclaredDeadlines {
  private due = new Map<string, Undeclared>();

  /** `confirmRemoved` calls its callback only if no member declares the name. */
  constructor(private readonly confirmRemoved: (name: string, confirmed: () => void) => void) {}

  /** Returns true if all members have confirmed that they do not declare this due deadline. */
  isRemoved(deadline: DueDeadline): boolean {
    return this.due.get(attemptIdOf(deadline))?.isRemoved ?? false;
  }

  /** Takes all due deadlines, and returns those that this node may run. */
  filter(due: readonly DueDeadline[], declared: ReadonlyMap<string, Recurrence>, now: number): DueDeadline[] {
    const isUndeclared = ({ name, stored }: DueDeadline): boolean => isRecurring(stored) && !declared.has(name);
    const before = this.due;
    this.due = new Map();
    for (const deadline of due.filter(isUndeclared)) {
      const id = attemptIdOf(deadline);
      const state = before.get(id) ?? { askAt: now + UNDECLARED_WAIT_MS, isRemoved: false };
      this.due.set(id, state);
      if (state.isRemoved || now < state.askAt) continue;
      state.askAt = now + UNDECLARED_WAIT_MS;
      this.confirmRemoved(deadline.name, () => {
        state.isRemoved = true;
      });
    }
    return due.filter((deadline) => !isUndeclared(deadline) || this.isRemoved(deadline));
  }
}
