/** A timeout that tolerates event-loop stalls. */
import type { Cancel, Clock } from '../ports.js';

/** A timer that fires later than this indicates a blocked event loop. */
const LATE_MS = 5;

/**
 * Calls `fn` after `ms`. If the timer fires late because the event loop was blocked, waits one more iteration. Timers
 * run before I/O, so a response that arrived in time could otherwise be reported as a timeout.
 */
export function timeoutAfterIo(clock: Pick<Clock, 'now' | 'after'>, ms: number, fn: () => void): Cancel {
  const due = clock.now() + ms;
  let cancel = clock.after(ms, () => {
    if (clock.now() - due < LATE_MS) fn();
    else cancel = clock.after(0, fn);
  });
  return () => cancel();
}
