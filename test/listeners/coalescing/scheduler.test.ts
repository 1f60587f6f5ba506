/** The scheduler on a simulated thread, whose time passes only through writes and through the test's other work. */
import t from 'tap';
import { CoalescingQueue } from '../../../src/listeners/coalescing/queue.js';
import { CoalescingScheduler } from '../../../src/listeners/coalescing/scheduler.js';
import { WriteBatcher } from '../../../src/listeners/write-batcher.js';

/** `contention` is the ratio of wall time to CPU time, and `otherMs` is the other work of each tick. */
function simulate({ rooms = 1, viewers = 200, frameMs = 0, contention = 1, otherMs = 0.5, budgetBytes = 1e9 } = {}) {
  const writeMs = 0.1;
  let [now, cpuMs] = [0, 0];
  const [timers, deferred] = [new Set<{ at: number; run: () => void }>(), []];
  const clock = {
    now: () => now,
    defer: (run) => void deferred.push(run),
    after(ms, run) {
      const timer = { at: now + ms, run };
      timers.add(timer);
      return () => void timers.delete(timer);
    },
  };
  const batcher = new WriteBatcher(clock);
  const budget = { track() {}, recordWrite() {} };
  const scheduler = new CoalescingScheduler({ clock, cpuMs: () => cpuMs, batcher, budget, budgetBytes });
  const noFigures = () => ({
    delayMs: 0,
    tickMs: 0,
    bytes: 0,
    framesPerWrite: 0,
    busyMs: 0,
    unjoined: 0,
    wasThrottled: false,
  });
  let most = noFigures();
  function createQueue() {
    const writeCoalesced = () => {
      const frames = queue.take();
      const ms = writeMs + frames.length * frameMs;
      cpuMs += ms;
      now += ms * contention;
      most.delayMs = Math.max(most.delayMs, now - frames[0].sentAt);
      if (!scheduler.joinsFrames) most.unjoined = Math.max(most.unjoined, frames.length);
      most.framesPerWrite = Math.max(most.framesPerWrite, frames.length);
    };
    const queue = new CoalescingQueue({ writeCoalesced }, scheduler, 1_048_576);
    return queue;
  }
  const queues = Array.from({ length: rooms }, () => Array.from({ length: viewers }, createQueue));

  /** Publishes to each room for two seconds. Returns the maxima and the share of the thread that the writes took. */
  function run(perSecond: number, mayPublish = () => !batcher.isFull) {
    const [began, cpuBefore] = [now, cpuMs];
    most = noFigures();
    for (let sent = 0; now < began + 2000; now += otherMs) {
      for (; sent < ((now - began) * perSecond * rooms) / 1000 && mayPublish(); sent++) {
        const frame = { data: new Uint8Array(300), binary: false, sentAt: now };
        for (const queue of queues[sent % rooms]) queue.add(frame, 1000 * frameMs);
      }
      const tickBegan = now;
      for (const timer of timers) if (timer.at <= now && timers.delete(timer)) timer.run();
      for (const callback of deferred.splice(0)) callback();
      most.tickMs = Math.max(most.tickMs, now - tickBegan);
      most.bytes = Math.max(most.bytes, scheduler.socketBufferedBytes);
      if (scheduler.joinsFrames) most.busyMs = now - began;
      most.wasThrottled ||= batcher.isFull;
    }
    return { ...most, share: (cpuMs - cpuBefore) / (now - began) };
  }
  /** Like `run`, but measures only after the scheduler has adapted to the rate. */
  const settle = (perSecond: number) => [run(perSecond), run(perSecond)][1];
  return { scheduler, run, settle };
}

const below = (t, figures, limits) => {
  for (const [name, limit] of Object.entries(limits)) t.ok(figures[name] < limit, `${name} is ${figures[name]}`);
};

t.test('CoalescingScheduler: delays nothing below half of the thread, also after a busy period', async (t) => {
  const { run, settle } = simulate();
  below(t, run(22), { framesPerWrite: 2, delayMs: 30, tickMs: 3 });
  t.ok(settle(100).framesPerWrite > 10);
  below(t, settle(20), { framesPerWrite: 2, delayMs: 30 });
});

t.test('CoalescingScheduler: a small room is no longer delayed a few messages after a peak', async (t) => {
  const { scheduler, run, settle } = simulate({ viewers: 17 });
  settle(1000);
  t.ok(scheduler.joinsFrames);
  below(t, run(200), { busyMs: 40 });
});

t.test('CoalescingScheduler: a node that gets 25% of a core is busy at 25% of the rate', async (t) => {
  below(t, simulate({ contention: 4 }).settle(5), { framesPerWrite: 2 });
  below(t, simulate({ contention: 4 }).settle(20), { share: 0.12 });
});

for (const rooms of [1, 40])
  t.test(
    `CoalescingScheduler: a busy node writes in short slices, at most 200 ms apart (${rooms} rooms)`,
    async (t) => {
      const { scheduler, run, settle } = simulate({ rooms, viewers: 400 / rooms });
      below(t, settle(50), { share: 0.25, delayMs: 250, tickMs: 3 });
      run(0);
      t.strictSame([scheduler.isEmpty, scheduler.socketBufferedBytes], [true, 0]);
    },
  );

t.test('CoalescingScheduler: rarely delays a publisher that waits for each delivery', async (t) => {
  const { scheduler, run } = simulate({ viewers: 50, otherMs: 0.1 });
  t.ok(run(1000, () => scheduler.isEmpty).share > 0.7);
});

t.test('CoalescingScheduler: other work does not starve a pass', async (t) => {
  below(t, simulate({ viewers: 1000, otherMs: 20 }).settle(1), { delayMs: 250 });
});

t.test('CoalescingScheduler: writes early instead of exceeding its share of the memory limit', async (t) => {
  below(t, simulate({ budgetBytes: 24_000 }).settle(100), { bytes: 3000 });
});

t.test('CoalescingScheduler: throttles publishers if even combined writes cannot keep up', async (t) => {
  const figures = simulate({ frameMs: 0.1 }).run(60);
  below(t, figures, { framesPerWrite: 60 });
  t.ok(simulate({ frameMs: 0.1 }).run(100).wasThrottled);
});

t.test('CoalescingScheduler: a node stays busy while its writes make the ticks long', async (t) => {
  const { scheduler, run } = simulate({ frameMs: 0.1 });
  const always = () => true;
  t.ok(run(200, always).tickMs > 1000);
  t.ok(scheduler.joinsFrames, 'otherwise it would compress each message separately, and fall further behind');
  t.equal(run(0).unjoined, 0, 'the same applies to the messages that remain after the load has ended');
  t.notOk(scheduler.joinsFrames);
});
