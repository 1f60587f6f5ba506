/** Tests the clock of real nodes. */
import { once } from 'node:events';
import t from 'tap';
import { createClock } from '../../src/runtime/clock.js';

t.test('Clock: an exception in a deferred callback loses no other callback', async (t) => {
  const listeners = process.rawListeners('uncaughtException');
  process.removeAllListeners('uncaughtException');
  const clock = createClock();
  const calls = [];
  const finished = new Promise((resolve) => {
    clock.defer(() => {
      clock.defer(() => resolve(calls.push('next iteration')));
      throw new Error('a bug');
    });
    clock.defer(() => calls.push('same iteration'));
  });
  const [[error]] = await Promise.all([once(process, 'uncaughtException'), finished]);
  for (const listener of listeners) process.on('uncaughtException', listener);
  t.equal(error.message, 'a bug');
  t.strictSame(calls, ['same iteration', 'next iteration']);
});
