/** The decision to move reads from the event loop to the thread pool. */
import t from 'tap';
import { DiskWaits } from '../../src/runtime/disk-waits.js';

function setUp() {
  const state = { now: 0, faults: 7 };
  const waits = new DiskWaits(
    () => state.now,
    () => state.faults,
  );
  const read = ({ ms, faults = 1, afterMs = 0 }) => {
    state.now += afterMs + ms;
    state.faults += faults;
    waits.noteBlockingRead(ms);
  };
  return { state, waits, read };
}

t.test('DiskWaits: a long read without a page fault does not count', async (t) => {
  const { waits, read } = setUp();
  read({ ms: 500, faults: 0 });
  t.strictSame([waits.isSlow(), waits.totalMs], [false, 0]);
});

t.test('DiskWaits: occasional short waits are tolerated, and a burst of them is not', async (t) => {
  const { waits, read } = setUp();
  for (let i = 0; i < 100; i++) read({ ms: 1, afterMs: 30 });
  t.strictSame([waits.isSlow(), waits.totalMs], [false, 100]);
  for (let i = 0; i < 11; i++) read({ ms: 1 });
  t.equal(waits.isSlow(), true);
});

t.test('DiskWaits: the disk stays slow only while reads in the thread pool need it', async (t) => {
  const { state, waits, read } = setUp();
  read({ ms: 100 });
  const results = [1, 1, 0, 0, 1].map((faults) => {
    state.now += 4000;
    state.faults += faults;
    waits.noteBackgroundRead();
    return waits.isSlow();
  });
  t.strictSame(results, [true, true, true, false, false]);
});
