/** Waiting for answers, in a process that may be busy or stand still for a while. */
import type { Cancel, Clock } from '../ports.js';

/** A timer is late by less than this where nothing holds up the event loop. */
const LATE_MS = 5;

/**
 * Calls `fn` in `ms`, or a moment after it where this process was held up: its late timers run first, and an answer that has arrived in time
 * lies unread behind them.
 */
export function timeoutAfterIo(clock: Pick<Clock, 'now' | 'after'>, ms: number, fn: () => void): Cancel {
  const due = clock.now() + ms;
  let cancel = clock.after(ms, () => {
    if (clock.now() - due < LATE_MS) fn();
    else cancel = clock.after(0, fn);
  });
  return () => cancel();
}
