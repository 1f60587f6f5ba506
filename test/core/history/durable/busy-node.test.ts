/** Checks how writes and background scans respond to a slow event loop. */
import t from 'tap';
import { Journal } from '../../../../src/core/history/durable/disk/journal.js';
import { ScanPacer } from '../../../../src/core/history/durable/replication/scan-pacer.js';

/** A clock whose every callback runs `delayMs` late. */
function slowClock(delayMs: number) {
  let now = 0;
  const queue: [number, () => void][] = [];
  return {
    now: () => now,
    after: (ms, fn) => queue.push([ms, fn]),
    defer: (fn) => queue.push([0, fn]),
    /** Runs all callbacks, and returns their number. */
    run() {
      for (const [ms, fn] of queue) {
        now += ms + delayMs;
        fn();
      }
      return queue.splice(0).length;
    },
  };
}

t.test('Journal: gathers changes for fewer iterations if they are slow', async (t) => {
  const iterationsOfSecondBatch = (iterationMs: number): number => {
    const clock = slowClock(iterationMs);
    const journal = new Journal({ write: (_batch, synced) => synced() }, clock, { syncStarted() {}, syncEnded() {} });
    const channel = { takeChange: () => ({ operations: [{ kind: 'add', entries: Array(8) }] }), changeSynced() {} };
    journal.add(channel);
    clock.run();
    journal.add(channel);
    return clock.run();
  };
  t.strictSame([0, 4, 100].map(iterationsOfSecondBatch), [9, 4, 2]);
});

t.test('ScanPacer: extends a pause only on a busy node in the first minute of a term', async (t) => {
  const durationOf = (pauseMs: number, delayMs: number): number => {
    const clock = slowClock(delayMs);
    let resumedAt = 0;
    new ScanPacer(clock).pause(pauseMs, () => {
      resumedAt = clock.now();
    });
    clock.run();
    return resumedAt;
  };
  t.equal(durationOf(5, 1), 6);
  t.equal(durationOf(5, 20), 5 + 20 + 600 + 20);
  t.equal(durationOf(5, 500), 5 + 500 + 2000 + 500);
  t.equal(durationOf(60_000, 20), 60_020);
});

t.test('ScanPacer: extends only the pauses during which clients subscribe', async (t) => {
  const clock = slowClock(0);
  const pacer = new ScanPacer(clock);
  const durations: number[] = [];
  for (const logins of [3, 0, 3]) {
    const startedAt = clock.now();
    pacer.pause(5, () => durations.push(clock.now() - startedAt));
    pacer.logins += logins;
    clock.run();
  }
  t.strictSame(durations, [65, 5, 65]);
});
