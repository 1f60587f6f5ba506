/** Drains a node into a cluster that logs in a fixed number of clients per second. */
import t from 'tap';
import { DrainPacer } from '../../src/flow-control/drain-pacer.js';

const STEPS_PER_SECOND = 50;

/** Each client reconnects a second after its close. Returns the duration of the drain and the longest login queue. */
function drain({ clients = 10_000, capacity = 400, seconds = 10, maxSeconds = 30, responds = true }) {
  const closed: number[] = [];
  let [loggedIn, waiting, longest] = [0, 0, 0];
  const clock = { now: () => (1000 * closed.length) / STEPS_PER_SECOND };
  const pacer = new DrainPacer(clock, clients, seconds, {
    maxSeconds,
    countWaiting: (done) => responds && done(waiting),
  });
  for (let due = pacer.due(); due < clients; due = pacer.due()) {
    closed.push(due);
    const arrived = closed.at(-STEPS_PER_SECOND) ?? 0;
    loggedIn = Math.min(arrived, loggedIn + capacity / STEPS_PER_SECOND);
    waiting = arrived - loggedIn;
    longest = Math.max(longest, waiting);
  }
  return { seconds: Math.round(clock.now() / 1000), longest };
}

t.test('DrainPacer: takes drainSeconds unless the other nodes report waiting logins', async (t) => {
  for (const clients of [100, 10_000, 100_000])
    t.strictSame(drain({ clients, capacity: 25_000 }), { seconds: 10, longest: 0 });
  t.equal(drain({ responds: false }).seconds, 10);
});

t.test('DrainPacer: keeps the login queue of a slow cluster within its time limit', async (t) => {
  const servedInTime = 4 * 400;
  t.ok(drain({}).longest < servedInTime);
  t.ok(drain({ maxSeconds: 0 }).longest > servedInTime, 'an even drain overloads the same cluster');
});

t.test('DrainPacer: never exceeds the extension', async (t) => {
  t.equal(drain({ capacity: 0 }).seconds, 40);
  t.equal(drain({ capacity: 0, maxSeconds: 0 }).seconds, 10);
  t.equal(drain({ capacity: 0, seconds: 0 }).seconds, 0);
});

t.test('DrainPacer: pauses and resumes each time that logins wait', async (t) => {
  let [now, waiting] = [0, 0];
  const pacer = new DrainPacer({ now: () => now }, 10_000, 10, {
    maxSeconds: 30,
    countWaiting: (done) => done(waiting),
  });
  for (waiting of [1000, 0, 1000, 0]) {
    now += 250;
    const before = pacer.due();
    now += 250;
    t.equal(pacer.due() > before, waiting === 0);
  }
});
