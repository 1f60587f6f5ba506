import t from 'tap';
import { InboundBudget } from '../../src/flow-control/inbound-budget.js';

t.test('of unfinished requests those are refused that began first, as many as it takes', (t) => {
  const refused: string[] = [];
  const senders = ['a', 'b', 'c', 'd'].map((name) => ({ refuseUnfinished: () => void refused.push(name) }));
  const [a, b, c, d] = senders;
  const unfinished = new InboundBudget(100_000);
  unfinished.keeps(a, 4000);
  for (const sender of [b, c]) unfinished.keeps(sender, 40_000);
  unfinished.keeps(b, 0);
  unfinished.keeps(b, 40_000);
  unfinished.keeps(d, 30_000);
  t.same(refused, ['c'], 'not what is small, nor who was done and has begun anew');
  unfinished.keeps(d, 100_001);
  t.same(refused, ['c', 'b', 'd'], 'also one that alone is too much');
  unfinished.keeps(c, 100_000);
  t.equal(refused.length, 3, 'what was refused counts no more');
  t.end();
});
