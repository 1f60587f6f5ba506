import t from 'tap';
import { ReadThrottle } from '../../src/listeners/read-throttle.js';
import { testClock } from '../core/test-clock.js';

t.test('ReadThrottle: each flood pauses the other clients for one tick, and its sender for a cooldown', async (t) => {
  const { clock, pass } = testClock();
  const pauser = { start() {}, stop() {} };
  const sockets = [0, 1, 2].map(() => ({ native: {}, pauser, stopped: false, burst: 0, burstExpected: false }));
  const [regular, ...flooders] = sockets;
  const throttle = new ReadThrottle(clock, { atEnd: (run) => clock.defer(run) }, () => sockets);
  for (const flooder of flooders) {
    throttle.recordHandled(regular);
    for (; flooder.burst < 2000; flooder.burst++) throttle.recordBuffered(flooder);
    throttle.stop(flooder);
    t.ok(regular.stopped);
    pass(0);
    t.strictSame([regular.stopped, flooder.stopped], [false, true]);
    throttle.restart(flooder);
    pass(40);
    t.ok(flooder.stopped, 'the cooldown is running');
    for (let i = 0; i < 4000; i++) throttle.recordHandled(regular);
    pass(2);
    t.match(flooder, { stopped: false, burst: 0 }, 'the cooldown ends once the others have been served');
    pass(1000);
  }
});
