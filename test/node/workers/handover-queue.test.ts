import t from 'tap';
import { BACKLOG } from '../../../src/net/listen.js';
import { HandoverQueue } from '../../../src/node/workers/handover-queue.js';

t.test('HandoverQueue: serves the newest connection first only during an overload', async (t) => {
  const queue = new HandoverQueue<number>(() => t.fail('refused'));
  const orderOf = (...times: number[]) => {
    for (const time of times) queue.add(time, time);
    return times.map(() => queue.take());
  };
  t.strictSame(orderOf(0, 1000, 3000), [3000, 1000, 0]);
  t.strictSame(orderOf(4000, 5000, 6000), [4000, 5000, 6000]);
  t.strictSame(orderOf(7000, 8000, 10_000), [10_000, 8000, 7000]);
});

t.test('HandoverQueue: refuses the oldest connections above its limit, once they are late', async (t) => {
  const refused: number[] = [];
  const queue = new HandoverQueue<number>((connection) => refused.push(connection));
  for (let i = 0; i <= BACKLOG; i++) queue.add(i, 0);
  t.strictSame(refused, []);
  queue.add(-1, 3000);
  t.strictSame(refused, [0, 1]);
});
