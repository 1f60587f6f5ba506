import t from 'tap';
import { InboundBudget } from '../../src/flow-control/inbound-budget.js';

t.test('InboundBudget: rejects the oldest partial requests until the total is within the limit', (t) => {
  const refused: string[] = [];
  const senders = ['a', 'b', 'c', 'd'].map((name) => ({ rejectPartial: () => void refused.push(name) }));
  const [a, b, c, d] = senders;
  const unfinished = new InboundBudget(100_000);
  unfinished.update(a, 4000);
  for (const sender of [b, c]) unfinished.update(sender, 40_000);
  unfinished.update(b, 0);
  unfinished.update(b, 40_000);
  unfinished.update(d, 30_000);
  t.strictSame(refused, ['c'], 'small requests and recently started requests are not rejected');
  unfinished.update(d, 100_001);
  t.strictSame(refused, ['c', 'b', 'd'], 'a request that exceeds the limit by itself is rejected');
  unfinished.update(c, 100_000);
  t.equal(refused.length, 3, 'rejected requests do not count toward the limit');
  t.end();
});
