import t from 'tap';
import { discardOutdatedTotals } from '../../../src/storage/offline/repair/diagnosis.js';
import { Inventory } from '../../../src/storage/offline/repair/inventory.js';
import { headKey, totalsKey } from '../../../src/storage/records/keys.js';

/** Returns true if the totals of batch 5 are kept, after the loss of one key. */
function keepsTotals(lost: Buffer, marker: number | null): boolean {
  const inventory = Object.assign(new Inventory(null as never), { totals: { batch: 5 } });
  inventory.losses.push({ from: lost, to: lost });
  discardOutdatedTotals(inventory, marker);
  return inventory.totals !== null;
}

t.test('Repair: discards the totals only if newer ones may have been in a damaged table', async (t) => {
  t.equal(keepsTotals(totalsKey(9), 9), false);
  t.equal(keepsTotals(totalsKey(9), null), false, 'the marker is unreadable');
  t.equal(keepsTotals(totalsKey(9), 5), true, 'the marker confirms the totals');
  t.equal(keepsTotals(headKey('a'), 9), true, 'the damage is elsewhere');
});
