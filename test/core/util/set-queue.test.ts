import t from 'tap';
import { SetQueue } from '../../../src/core/util/set-queue.js';

t.test('SetQueue: returns the items in order while others are added and deleted', async (t) => {
  const queue = new SetQueue([1, 2, 3]);
  t.equal(queue.shift(), 1);
  queue.add(1).add(3).delete(2);
  t.strictSame([queue.shift(), queue.size], [3, 1]);
  queue.delete(1);
  t.equal(queue.shift(), undefined);
  t.equal(queue.add(4).shift(), 4);
  t.equal(queue.add(5).shift(), 5);
});

t.test('SetQueue: does not iterate over the removed items again', async (t) => {
  const queue = new SetQueue([1, 2, 3]);
  const iterations = t.capture(queue, 'values', queue.values);
  while (queue.size > 0) queue.shift();
  t.equal(iterations().length, 1);
});
