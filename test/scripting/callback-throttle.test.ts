import t, { type Test } from 'tap';
import { CallbackThrottle, PACE } from '../../src/scripting/callback-throttle.js';
import { ConnectionState } from '../../src/scripting/connection-state.js';
import type { ScriptConnection } from '../../src/scripting/host.js';

/** What a callback takes, on the test's clock. */
const CALLBACK_MS = 1 / 128;

/** A pace whose connections always have another message; `done` counts them by connection. */
function flooded(t: Test) {
  /** `slowMs`: what the next callback takes beside that. */
  const clock = { now: 0, slowMs: 0 };
  const done = new Map<ConnectionState, number>();
  const run = (state: ConnectionState): void => {
    while (pace.may(state)) {
      clock.now += CALLBACK_MS + clock.slowMs;
      clock.slowMs = 0;
      done.set(state, (done.get(state) ?? 0) + 1);
    }
    if (!over) pace.queue(state);
  };
  let over = false;
  t.teardown(() => {
    over = true;
  });
  const pace = new CallbackThrottle(run, PACE, () => clock.now);
  const states = [1, 2, 3].map((handle) => new ConnectionState({} as ScriptConnection, handle));
  /** Callbacks in line during a turn in which others take so many milliseconds. */
  const turn = async (others: number): Promise<number> => {
    const before = total();
    clock.now += others;
    await new Promise<void>((resolve) => setImmediate(resolve));
    return total() - before;
  };
  const total = () => [...done.values()].reduce((sum, count) => sum + count, 0);
  for (const state of states) run(state);
  return { clock, turn, done, pace };
}

t.test('clients that flood have a sixteenth of the time while others come, one after the other', async (t) => {
  const { turn, done, pace } = flooded(t);
  await turn(1);
  const before = [...done.values()];
  let callbacks = 0;
  for (let i = 0; i < 600; i++) callbacks += await turn(1);
  const part = (callbacks * CALLBACK_MS) / 600;
  t.ok(part > 0.058 && part < 0.067, `${part} ms beside each millisecond of others`);
  const each = [...done.values()].map((count, i) => count - before[i]);
  t.ok(Math.max(...each) - Math.min(...each) <= 64, `alike: ${each}`);
  t.ok(pace.may(new ConnectionState({} as ScriptConnection, 4)), 'who comes meanwhile is served at once');
});

t.test('a slow callback keeps the others in line from their time for a moment only', async (t) => {
  const { clock, turn } = flooded(t);
  while ((await turn(1)) === 0);
  clock.slowMs = 1000;
  while (clock.slowMs > 0) await turn(1);
  let turns = 1;
  while ((await turn(1)) === 0) turns++;
  t.ok(turns < 100, `${turns} turns of a millisecond`);
});

t.test('where nobody else comes, they have nearly all of it', async (t) => {
  const { clock, turn } = flooded(t);
  await turn(1);
  const before = clock.now;
  let callbacks = 0;
  for (let i = 0; i < 100; i++) callbacks += await turn(0.01);
  const part = (callbacks * CALLBACK_MS) / (clock.now - before);
  t.ok(part > 0.95, `${part} of the time`);
});
