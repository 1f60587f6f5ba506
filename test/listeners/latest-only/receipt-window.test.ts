import t from 'tap';
import { ReceiptWindow } from '../../../src/listeners/latest-only/receipt-window.js';
import { testClock } from '../../core/test-clock.js';

t.test('ReceiptWindow: closes each time that the client stalls, and opens with its pong', async (t) => {
  const { clock, pass } = testClock();
  let opened = 0;
  const batcher = { atEnd: (run) => clock.defer(run) };
  const window = new ReceiptWindow({ sendPing() {} }, { clock, batcher }, () => opened++);
  for (const stall of [1, 2]) {
    window.charge(8192);
    pass(6000);
    t.strictSame([window.isOpen, window.isStalled], [false, true]);
    window.confirm(window.requested);
    t.strictSame([window.isOpen, window.isStalled, opened], [true, false, stall]);
  }
});
