import t from 'tap';
import { TransferWindow } from '../../../../../src/core/history/durable/takeover/transfer-window.js';

const MIB = 2 ** 20;

t.test('TransferWindow: halves once for each round of slow copies, and grows with fast ones', async (t) => {
  let now = 0;
  const window = new TransferWindow({ now: () => now });
  const limitAfterCopies = (ms: number): number => {
    const copies = Array.from({ length: 16 }, () => window.begin(MIB));
    t.notOk(window.hasRoom);
    now += ms;
    for (const finish of copies) finish();
    t.ok(window.hasRoom);
    return window.limit / MIB;
  };
  t.strictSame([1, 200, 1, 200, 200].map(limitAfterCopies), [4, 2, 4, 2, 1]);
});
