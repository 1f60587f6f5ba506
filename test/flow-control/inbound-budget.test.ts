import t from 'tap';
import { InboundBudget } from '../../src/flow-control/inbound-budget.js';

t.test('InboundBudget: rejects the oldest partial requests until the total is within the limit', (t) => {
  const refused: string[] = [];
  const senders = ['a', 'b', 'c', 'd'].map((name) => ({ refuseUnfinished: () => void refused.push(name) }));
  const [a, b, c, d] = senders;
  const unfinished = new InboundBudget(100_000);
  unfinished.keeps(a, 4000);
  for (const sender of [b, c]) unfinished.keeps(sender, 40_000);
  unfinished.keeps(b, 0);
  unfinished.keeps(b, 40_000);
  unfinished.keeps(d, 30_000);
  t.strictSame(refused, ['c'], 'small requests and recently started requests are not rejected');
  unfinished.keeps(d, 100_001);
  t.strictSame(refused, ['c', 'b', 'd'], 'a request that exceeds the limit by itself is rejected');
  unfinished.keeps(c, 100_000);
  t.equal(refused.length, 3, 'rejected requests do not count toward the limit');
  t.end();
});
