/** Lets a test decide when a token or a grant expires, so that a slow machine cannot make it expire before its first use. */
import type { Test } from 'tap';

/** jose reads the real time, so the stopped clock is this far ahead of it. */
const LEAD_MS = 60_000;

/** Stops `Date.now` at a whole second until the test ends, and returns a function that advances it. Timers keep running. */
export function stopWallClock(t: Test): (seconds: number) => void {
  let now = Math.ceil(Date.now() / 1000) * 1000 + LEAD_MS;
  // `t.intercept` would capture a stack trace on every call, which slows the nodes down.
  const original = Date.now;
  Date.now = () => now;
  t.teardown(() => {
    Date.now = original;
  });
  return (seconds) => {
    now += seconds * 1000;
  };
}
