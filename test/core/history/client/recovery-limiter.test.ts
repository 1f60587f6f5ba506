/** How many recoveries one subscriber has under way. */
import t from 'tap';
import { RecoveryLimiter } from '../../../../src/core/history/client/recovery-limiter.js';

/** A subscriber that comes back to channels `0` to `9`; `later` runs what was put off. */
function returning(hasRoom: () => boolean = () => true) {
  const put: (() => void)[] = [];
  const queue = new RecoveryLimiter({
    after: (_ms, fn) => {
      put.push(fn);
      return () => {};
    },
  });
  const subscriber = { id: '1', onMessage: () => true, hasRoom };
  const begun: string[] = [];
  const cancelled: string[] = [];
  for (let i = 0; i < 10; i++) {
    const name = String(i);
    queue.enter(subscriber, { name, begin: () => begun.push(name), cancel: () => cancelled.push(name) });
  }
  return { queue, subscriber, begun, cancelled, put, later: () => put.splice(0).forEach((fn) => void fn()) };
}

t.test('eight recover at the same time, the others in their order as those end', async (t) => {
  const { queue, subscriber, begun } = returning();
  t.equal(begun.join(''), '01234567');
  t.equal(queue.length, 2);
  queue.left(subscriber);
  t.equal(begun.join(''), '012345678');
  for (let i = 0; i < 9; i++) queue.left(subscriber);
  t.equal(begun.length, 10);
  queue.enter(subscriber, { name: 'again', begin: () => begun.push('again'), cancel: () => {} });
  t.equal(begun.at(-1), 'again', 'it begins from nothing');
});

t.test('no other begins while the subscriber has much to read; it is looked at again, once at a time', async (t) => {
  let room = false;
  const { begun, put, later } = returning(() => room);
  t.same(begun, []);
  t.equal(put.length, 1);
  later();
  t.same(begun, []);
  t.equal(put.length, 1);
  room = true;
  later();
  t.equal(begun.length, 8);
});

t.test('what waits can be taken back, one channel or everything', async (t) => {
  const { queue, subscriber, begun, cancelled } = returning();
  t.notOk(queue.cancel(subscriber, '3'), 'it has begun');
  t.notOk(queue.cancel({ id: '2', onMessage: () => true }, '8'), 'somebody else');
  t.ok(queue.cancel(subscriber, '8'));
  t.same(cancelled, ['8']);
  queue.left(subscriber);
  t.equal(begun.at(-1), '9');
  const other = returning();
  other.queue.stop();
  t.same(other.cancelled, ['8', '9']);
  t.equal(other.queue.length, 0);
});
