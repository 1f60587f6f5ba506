import t from 'tap';
import { MapBudget } from '../../../../src/core/history/maps/budget.js';

t.test('MapBudget: refuses a writer each time that it reaches its share', async (t) => {
  const mapMemory = { share: 0.5, clientShare: 0.5 };
  const budget = new MapBudget({ historyBytes: 6400, subscriptionBytes: 1e9 }, { mapMemory });
  for (let cycle = 0; cycle < 2; cycle++) {
    budget.charge('a', 100);
    t.strictSame([budget.refusal('a'), budget.refusal('b')], ['client_limit', null]);
    budget.charge('a', -100);
    t.equal(budget.refusal('a'), null);
  }
});
