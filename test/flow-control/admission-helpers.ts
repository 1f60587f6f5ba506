import { Admission } from '../../src/flow-control/admission.js';
import { testClock } from '../core/test-clock.js';

export const ignore = () => {};

/** The cluster completes `perSecond` operations in the order of their start. */
export function setup(perSecond: number, heapBytes = 2 ** 32) {
  const { clock, pass, stall } = testClock();
  const counts = { started: 0, completed: 0, refused: 0, drops: 0, slowestMs: 0 };
  const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const meter = { count: () => counts.drops++ };
  const admission = new Admission({
    clock,
    log,
    meter,
    heapBytes,
    hasHistory: (channel) => channel.startsWith('inbox'),
  });
  let busyUntil = 0;
  const work = (done: () => void) => {
    busyUntil = Math.max(busyUntil, clock.now()) + 1000 / perSecond;
    counts.slowestMs = Math.max(counts.slowestMs, busyUntil - clock.now());
    clock.after(busyUntil - clock.now(), () => {
      counts.completed++;
      done();
    });
  };
  const refuse = () => counts.refused++;
  const request = (count: number, options = {}) => {
    const start = () => {
      counts.started++;
      const slot = admission.requests.begin();
      work(() => admission.requests.end(slot));
    };
    for (let i = 0; i < count; i++)
      admission.admit({ params: '', channels: () => ['inbox'], start, refuse, ...options });
  };
  const subscribe = (client = {}) => work(admission.logins.countSubscribe<void>({ ageSeconds: 0, ...client }, ignore));
  const connect = (count: number, opened: () => void, options = {}) => {
    const start = () => {
      counts.started++;
      opened();
    };
    for (let i = 0; i < count; i++) admission.logins.admit({ bytes: 0, start, refuse, ...options });
  };
  return { admission, counts, clock, pass, stall, request, connect, subscribe };
}
