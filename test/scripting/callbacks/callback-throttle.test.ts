import t, { type Test } from 'tap';
import { CallbackThrottle, DEFAULT_THROTTLE } from '../../../src/scripting/callbacks/callback-throttle.js';
import { ConnectionState } from '../../../src/scripting/connections/connection-state.js';
import type { ScriptConnection } from '../../../src/scripting/host.js';
import { repeatUntil } from '../../support/until.js';

/** Duration of one callback on the fake clock. */
const CALLBACK_MS = 1 / 128;

/** Creates a throttle whose connections always have another message. `done` counts the callbacks per connection. */
function flooded(t: Test) {
  /** `slowMs` is added to the duration of the next callback. */
  const clock = { now: 0, slowMs: 0 };
  const done = new Map<ConnectionState, number>();
  const run = (state: ConnectionState): void => {
    while (throttle.tryStart(state)) {
      clock.now += CALLBACK_MS + clock.slowMs;
      clock.slowMs = 0;
      done.set(state, (done.get(state) ?? 0) + 1);
    }
    if (!isStopped) throttle.queue(state);
  };
  let isStopped = false;
  t.teardown(() => {
    isStopped = true;
  });
  const throttle = new CallbackThrottle(run, DEFAULT_THROTTLE, () => clock.now);
  const states = [1, 2, 3].map((handle) => new ConnectionState({} as ScriptConnection, handle));
  /**
   * Runs one tick in which other work takes `others` milliseconds, and returns the number of queued callbacks that ran.
   */
  const tick = async (others: number): Promise<number> => {
    const before = total();
    clock.now += others;
    await new Promise<void>((resolve) => setImmediate(resolve));
    return total() - before;
  };
  const total = () => [...done.values()].reduce((sum, count) => sum + count, 0);
  for (const state of states) run(state);
  return { clock, tick, done, throttle };
}

t.test('CallbackThrottle: flooding clients share 1/16 of the time equally on a busy node', async (t) => {
  const { tick, done, throttle } = flooded(t);
  await tick(1);
  const before = [...done.values()];
  let callbacks = 0;
  for (let i = 0; i < 600; i++) callbacks += await tick(1);
  const part = (callbacks * CALLBACK_MS) / 600;
  t.ok(part > 0.058 && part < 0.067, `callbacks got ${part} ms per millisecond of other work`);
  const each = [...done.values()].map((count, i) => count - before[i]);
  t.ok(Math.max(...each) - Math.min(...each) <= 64, `the shares are about equal: ${each}`);
  t.ok(throttle.tryStart(new ConnectionState({} as ScriptConnection, 4)), 'a new connection is served immediately');
});

t.test('CallbackThrottle: one slow callback delays the run queue only briefly', async (t) => {
  const { clock, tick } = flooded(t);
  await repeatUntil(async () => (await tick(1)) > 0);
  clock.slowMs = 1000;
  await repeatUntil(() => tick(1).then(() => clock.slowMs <= 0));
  let ticks = 1;
  while (ticks < 1000 && (await tick(1)) === 0) ticks++;
  t.ok(ticks < 100, `the queue resumed after ${ticks} ticks of 1 ms`);
});

t.test('CallbackThrottle: flooding clients get nearly all the time on an otherwise idle node', async (t) => {
  const { clock, tick } = flooded(t);
  await tick(1);
  const before = clock.now;
  let callbacks = 0;
  for (let i = 0; i < 100; i++) callbacks += await tick(0.01);
  const part = (callbacks * CALLBACK_MS) / (clock.now - before);
  t.ok(part > 0.95, `callbacks got ${part} of the time`);
});

t.test('CallbackThrottle: a new connection gets its full share after the run queue was served', async (t) => {
  const throttle = new CallbackThrottle(
    () => {},
    DEFAULT_THROTTLE,
    () => 0,
  );
  for (const handle of [1, 2]) {
    const state = new ConnectionState({} as ScriptConnection, handle);
    let started = 0;
    while (throttle.tryStart(state)) started++;
    t.equal(started, DEFAULT_THROTTLE.share);
    throttle.queue(state);
    await new Promise(setImmediate);
  }
});

t.test('CallbackThrottle: each tick gets the full time after one that overran', async (t) => {
  let now = 0;
  const throttle = new CallbackThrottle(
    () => {},
    DEFAULT_THROTTLE,
    () => now,
  );
  for (const tick of [1, 2]) {
    let started = 0;
    for (; started < 100 && throttle.tryStart(new ConnectionState({} as ScriptConnection, started)); started++) now++;
    t.equal(started, 55, `tick ${tick}`);
    await new Promise(setImmediate);
  }
});
