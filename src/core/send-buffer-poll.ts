/** Waits for room in a client's send buffer, because not every transport reports when its buffer drains. */
import type { Cancel, Clock } from './ports.js';

/** The interval doubles from 1 ms to this length, so a fast client waits little and a stalled one costs little. */
const MAX_INTERVAL_MS = 128;

/** Calls `done` later, as soon as `isReady` returns true. It must also return true once the client has closed. */
export function pollSendBuffer(clock: Pick<Clock, 'after'>, isReady: () => boolean, done: () => void): Cancel {
  let cancel: Cancel;
  const pollAfter = (ms: number): void => {
    cancel = clock.after(ms, () => (isReady() ? done() : pollAfter(Math.min(MAX_INTERVAL_MS, 2 * ms))));
  };
  pollAfter(1);
  return () => cancel();
}
