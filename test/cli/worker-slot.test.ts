/** Tests how WorkerSlot detects an unresponsive worker. workers.test.ts uses real processes. */
import type { ChildProcess } from 'node:child_process';
import t from 'tap';
import { WorkerSlot } from '../../src/cli/supervisor/worker-slot.js';

t.test('WorkerSlot: is not ready after 10 missed heartbeats and is stuck after 60', async (t) => {
  const slot = new WorkerSlot(2, 'w.2');
  const check = (times: number) => {
    for (let i = 0; i < times; i++) slot.countCheck();
  };
  slot.started({} as ChildProcess);
  slot.state = 'ready';
  check(50);
  slot.onState({ reasons: [], leaving: false });
  check(10);
  t.strictSame(slot.problems(), []);
  check(1);
  t.strictSame(slot.problems(), ['w.2 is not responding']);
  check(49);
  t.notOk(slot.isStuck);
  check(1);
  t.ok(slot.isStuck);
  slot.started({} as ChildProcess);
  t.notOk(slot.isSilent);
});

t.test('WorkerSlot: is never stuck while it loads its store, but does not delay a shutdown', async (t) => {
  const slot = new WorkerSlot(1, 'w');
  const check = (times: number, isLeaving = false) => {
    for (let i = 0; i < times; i++) slot.countCheck(isLeaving);
  };
  slot.started({} as ChildProcess);
  slot.isLoading = true;
  check(3600);
  t.notOk(slot.isSilent);
  t.strictSame(slot.problems(), ['w is loading its store']);
  check(11, true);
  t.ok(slot.isSilent);
  slot.started({} as ChildProcess);
  check(61);
  t.ok(slot.isStuck, 'the next process is not exempt until it loads a store');
});
