/** Tests how WorkerSlot detects an unresponsive worker. workers.test.ts uses real processes. */
import type { ChildProcess } from 'node:child_process';
import t from 'tap';
import { WorkerSlot } from '../../src/cli/supervisor/worker-slot.js';

t.test('WorkerSlot: is not ready after 10 missed heartbeats and is stuck after 60', async (t) => {
  const place = new WorkerSlot(2, 'w.2');
  const look = (times: number) => {
    for (let i = 0; i < times; i++) place.looked();
  };
  place.started({} as ChildProcess);
  place.state = 'ready';
  look(50);
  place.heard({ reasons: [], leaving: false });
  look(10);
  t.strictSame(place.problems(), []);
  look(1);
  t.strictSame(place.problems(), ['w.2 is not responding']);
  look(49);
  t.notOk(place.isStuck);
  look(1);
  t.ok(place.isStuck);
  place.started({} as ChildProcess);
  t.notOk(place.isSilent);
});
