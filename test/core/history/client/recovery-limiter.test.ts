import t from 'tap';
import { RecoveryLimiter } from '../../../../src/core/history/client/recovery-limiter.js';

/** Queues recoveries of channels `0` to `9` for one subscriber. `later` runs the scheduled timers. */
function setup(hasRoom: () => boolean = () => true) {
  const timers: (() => void)[] = [];
  const queue = new RecoveryLimiter({
    after: (_ms, fn) => {
      timers.push(fn);
      return () => {};
    },
  });
  const subscriber = { id: '1', onMessage: () => true, hasRoom };
  const started: string[] = [];
  for (let i = 0; i < 10; i++) {
    const name = String(i);
    queue.enqueue(subscriber, { name, begin: () => started.push(name) });
  }
  return { queue, subscriber, started, timers, later: () => timers.splice(0).forEach((fn) => void fn()) };
}

t.test('RecoveryLimiter: runs eight recoveries at a time and starts the rest in order', async (t) => {
  const { queue, subscriber, started } = setup();
  t.equal(started.join(''), '01234567');
  t.equal(queue.hasSlot(subscriber), false);
  queue.release(subscriber);
  t.equal(started.join(''), '012345678');
  for (let i = 0; i < 9; i++) queue.release(subscriber);
  t.equal(started.length, 10);
  queue.enqueue(subscriber, { name: 'again', begin: () => started.push('again') });
  t.equal(started.at(-1), 'again', 'a new recovery starts immediately');
  for (let i = 0; i < 10; i++) queue.enqueue(subscriber, { name: `${i}`, begin: () => started.push('later') });
  t.equal(started.length, 18, 'the limit applies again');
});

t.test('RecoveryLimiter: starts nothing while the send buffer is full and polls it with one timer', async (t) => {
  let room = false;
  const { queue, subscriber, started, timers, later } = setup(() => room);
  t.strictSame(started, []);
  t.equal(timers.length, 1);
  later();
  t.strictSame(started, []);
  t.equal(timers.length, 1);
  room = true;
  later();
  t.equal(started.length, 8);
  room = false;
  queue.release(subscriber);
  t.strictSame([started.length, timers.length], [8, 1], 'it polls again when the buffer is full again');
  room = true;
  later();
  t.equal(started.length, 9);
});

t.test('RecoveryLimiter: cancels a queued recovery', async (t) => {
  const { queue, subscriber, started } = setup();
  t.notOk(queue.cancel(subscriber, '3'), 'a running recovery is not cancelled');
  t.notOk(queue.cancel({ id: '2', onMessage: () => true }, '8'), 'another subscriber has nothing to cancel');
  t.ok(queue.cancel(subscriber, '8'));
  queue.release(subscriber);
  t.equal(started.at(-1), '9');
});
