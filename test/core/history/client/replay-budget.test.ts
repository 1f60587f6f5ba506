import t from 'tap';
import { MIN_PAGE_BYTES, ReplayBudget } from '../../../../src/core/history/client/replay-budget.js';

t.test('ReplayBudget: pages shrink while many are held, and grow again when they are released', async (t) => {
  const budget = new ReplayBudget({ now: () => 0, after: () => () => {} });
  const pages = Array.from({ length: 1000 }, () => budget.reserve());
  t.equal(pages[0], 524_288);
  t.equal(pages.at(-1), MIN_PAGE_BYTES);
  t.ok(pages.reduce((sum, bytes) => sum + bytes) <= 8_388_608 + 1000 * MIN_PAGE_BYTES);
  for (const bytes of pages) budget.release(bytes);
  t.equal(budget.reserve(), 524_288);
});
