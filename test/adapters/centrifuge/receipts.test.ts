/** The state that a connection keeps for early acknowledgements and for the pongs that it awaits. */
import t from 'tap';
import { EarlyAcks } from '../../../src/adapters/centrifuge/early-acks.js';
import { PingReceipts } from '../../../src/adapters/centrifuge/ping-receipts.js';
import { HeapBudget } from '../../../src/flow-control/heap-budget.js';
import { testClock } from '../../core/test-clock.js';

t.test('EarlyAcks: a subscribe resumes an acknowledgement once, and frees its memory', async (t) => {
  const { clock, pass } = testClock();
  const requests = new HeapBudget(1_000_000, () => t.fail('the budget has room'));
  const acks = new EarlyAcks({ clock, budgets: { requests } });
  const errors: unknown[] = [];
  acks.add('jobs', (error) => errors.push(error));
  acks.subscribed('jobs', false);
  t.equal(requests.usedBytes, 0);
  acks.subscribed('jobs', false);
  pass(10_000);
  t.strictSame(errors, [null]);
});

t.test('PingReceipts: a pong confirms the receipt of its ping once', async (t) => {
  const receipts = new PingReceipts(testClock().clock, () => 2);
  const confirmations = t.capture(receipts.window, 'confirm');
  receipts.requestReceipt(500);
  for (const ping of [1, 2, 2]) receipts.ponged(ping);
  t.strictSame(
    confirmations().map(({ args }) => args),
    [[500]],
  );
});
