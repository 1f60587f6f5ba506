/** What the supervisor of `--workers` holds of a node that gives no sign of life; workers.test.ts has the processes. */
import type { ChildProcess } from 'node:child_process';
import t from 'tap';
import { WorkerSlot } from '../../src/cli/supervisor/worker-slot.js';

t.test('a node that is silent is not ready, and after a minute it is held to stand still for good', async (t) => {
  const place = new WorkerSlot(2, 'w.2');
  const look = (times: number) => {
    for (let i = 0; i < times; i++) place.looked();
  };
  place.started({} as ChildProcess);
  place.state = 'ready';
  look(50);
  place.heard({ reasons: [], leaving: false });
  look(10);
  t.same(place.problems(), []);
  look(1);
  t.same(place.problems(), ['w.2 does not answer']);
  look(49);
  t.notOk(place.isStuck);
  look(1);
  t.ok(place.isStuck);
  place.started({} as ChildProcess);
  t.notOk(place.isSilent);
});
