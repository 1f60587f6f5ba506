import t from 'tap';
import { BacklogLimit } from '../../src/net/backlog-limit.js';
import { BACKLOG } from '../../src/net/listen.js';

/** Models a kernel queue in front of a process that accepts `capacity` connections per second. */
class Port {
  readonly limit = new BacklogLimit();
  waiting = 0;
  ignored = 0;

  offer(perSecond: number, seconds: number, capacity = 400): void {
    for (let step = 0; step < 4 * seconds; step++) {
      const room = Math.max(0, this.limit.backlog + capacity / 4 - this.waiting);
      const queued = Math.min(perSecond / 4, room);
      const accepted = Math.min(capacity / 4, this.waiting + queued);
      this.ignored += perSecond / 4 - queued;
      this.waiting += queued - accepted;
      this.limit.update({ ms: 250, accepted, waiting: this.waiting });
    }
  }
}

t.test('BacklogLimit: keeps a burst, and a steady queue of under 3 seconds', async (t) => {
  const port = new Port();
  port.offer(4000, 0.25);
  port.offer(400, 60);
  t.match(port, { waiting: 900, ignored: 0 });
});

t.test('BacklogLimit: holds half a second of work during an overload, and whole bursts again after it', async (t) => {
  const port = new Port();
  for (const rate of [480, 800, 2000, 40_000]) {
    port.offer(rate, 30);
    t.equal(port.waiting, 200, `${rate} per second`);
    port.offer(120, 3);
    t.equal(port.limit.backlog, BACKLOG);
  }
});

t.test('BacklogLimit: does not take one stall of the process for an overload', async (t) => {
  const limit = new BacklogLimit();
  limit.update({ ms: 5000, accepted: 1, waiting: 500 });
  for (const waiting of [400, 300, 200]) limit.update({ ms: 250, accepted: 100, waiting });
  t.equal(limit.backlog, BACKLOG);
});

t.test('BacklogLimit: keeps each short burst, even if the process accepts slowly while it arrives', async (t) => {
  const port = new Port();
  for (const burst of [1, 2, 3]) {
    port.offer(1000, 2, 100);
    port.offer(20, 5, 800);
    t.match(port, { waiting: 0, ignored: 0 }, `burst ${burst}`);
  }
});

t.test('BacklogLimit: waits for 3 seconds in each overload', async (t) => {
  const port = new Port();
  for (const overload of [1, 2]) {
    port.offer(8000, 3.5);
    t.notOk(port.limit.isReduced);
    port.offer(8000, 0.25);
    t.ok(port.limit.isReduced, `overload ${overload}`);
    port.offer(0, 15);
  }
});
