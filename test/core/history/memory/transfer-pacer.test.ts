import t from 'tap';
import { TransferPacer } from '../../../../src/core/history/memory/transfer-pacer.js';
import { testContext } from '../fixtures.js';

/** Creates a pacer with slices of 10, whose work never ends. */
function setup() {
  let now = 0;
  let timer: { ms: number; fn: () => void } | null = null;
  const after = (ms: number, fn: () => void) => {
    timer = { ms, fn };
    return () => {
      timer = null;
    };
  };
  const context = testContext({ clock: { now: () => now, after, defer: () => {} }, tuning: { walkChannels: 80 } });
  const work = { steps: 0 };
  const pacer: TransferPacer = new TransferPacer(context, () => {
    for (; !pacer.isPaused; work.steps++) pacer.spend(1);
  });
  /** Ends the pause `lateMs` after it is due, and returns its scheduled length. */
  const endPause = (lateMs = 0): number => {
    const { ms, fn } = timer!;
    now += ms + lateMs;
    fn();
    return Math.round(ms);
  };
  return { pacer, work, endPause };
}

t.test('TransferPacer: pauses after a view change only if the store is large', async (t) => {
  const { pacer, work, endPause } = setup();
  pacer.viewChanged(11);
  t.strictSame([pacer.isPaused, work.steps, endPause()], [true, 0, 11]);
  pacer.viewChanged(10);
  t.notOk(pacer.isPaused);
  pacer.spend(10);
  t.strictSame([pacer.isPaused, endPause()], [true, 0]);
});

t.test('TransferPacer: shortens the pauses gradually, and lengthens them up to a limit under load', async (t) => {
  const { pacer, endPause } = setup();
  const pauses = (lateMs: number): number[] => Array.from({ length: 60 }, () => endPause(lateMs));
  pacer.viewChanged(1000);
  const idle = pauses(0);
  t.strictSame([...idle.slice(0, 3), idle.at(-1)], [450, 375, 313, 0]);
  t.strictSame([pauses(8).at(-1), pauses(5000).at(-1), pauses(0).at(-1)], [8, 50, 0]);
});

t.test('TransferPacer: enlarges the slices only while the pauses are short', async (t) => {
  const { pacer, work, endPause } = setup();
  pacer.viewChanged(1000);
  const sliceAt = (lateMs: number): number => {
    for (let i = 0; i < 99; i++) endPause(lateMs);
    const before = work.steps;
    endPause(lateMs);
    return work.steps - before;
  };
  t.strictSame([0, 20].map(sliceAt), [30, 10]);
});

t.test('TransferPacer: charges a large step to the following slices', async (t) => {
  const { pacer, work, endPause } = setup();
  pacer.spend(95);
  const steps = [1, 2, 3, 4].map(() => {
    endPause();
    return work.steps;
  });
  t.strictSame(steps, [0, 0, 5, 35]);
});
