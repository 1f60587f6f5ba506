/** The merge rules of the revocation list. */

import t from 'tap';
import { type Revocation, RevocationList } from '../../src/access/revocation-list.js';
import fc from '../support/property.js';

function revoke(list: RevocationList, user: string, ttlMs: number): Revocation {
  const record = list.revocationOf(user, ttlMs);
  list.merge(record);
  return record;
}

const copy = (from: RevocationList, to: RevocationList): boolean =>
  from.all().filter((record) => to.merge(record)).length > 0;

t.test('RevocationList: covers earlier tokens until it expires, and then forgets the user', async (t) => {
  let now = 5000;
  const list = new RevocationList(() => now);
  const record = revoke(list, 'ann', 1000);
  t.strictSame([list.covers('ann', 0), list.covers('ann', 5000), list.covers('ann', 5001)], [true, true, false]);
  t.notOk(list.covers('bob', 0));
  now = 6000;
  t.notOk(list.covers('ann', 0));
  now = 10_000;
  list.removeExpired();
  t.notOk(list.merge(record), 'an expired record is not accepted again');
  t.strictSame([list.size, list.digest()], [0, '0']);
});

t.test('RevocationList: an undo wins over the revocations that it saw, but not over a later one', async (t) => {
  let now = 1000;
  const [a, b] = [new RevocationList(() => now), new RevocationList(() => now)];
  revoke(a, 'ann', 100_000);
  revoke(a, 'bob', 100_000);
  copy(a, b);
  now++;
  revoke(b, 'bob', 100_000);
  now++;
  for (const user of ['ann', 'bob']) a.merge(a.undoOf(user)!);
  copy(b, a);
  t.strictSame([a.covers('ann', 0), a.covers('bob', 0)], [false, true]);

  t.equal(revoke(a, 'ann', 10).expiresAt, now + 10, 'the undone revocation does not prolong a new one');
  t.equal(revoke(a, 'bob', 10).expiresAt, 101_001, 'a revocation in effect is not shortened');
  now += 10_000;
  a.removeExpired();
  copy(b, a);
  t.notOk(a.covers('ann', 0), 'a node that missed the undo does not bring the first revocation back');
});

t.test('RevocationList: a revocation after an undo applies even if the clock is behind', async (t) => {
  const [ahead, behind] = [new RevocationList(() => 9000), new RevocationList(() => 1000)];
  revoke(ahead, 'ann', 100_000);
  ahead.merge(ahead.undoOf('ann')!);
  copy(ahead, behind);
  ahead.merge(revoke(behind, 'ann', 100_000));
  t.ok(ahead.covers('ann', 0));
});

t.test('RevocationList: copies converge, and a revocation holds unless a later undo happened', async (t) => {
  const step = fc.record({
    action: fc.constantFrom('revoke', 'undo', 'copy'),
    node: fc.nat(2),
    other: fc.nat(2),
    user: fc.constantFrom('ann', 'bob'),
    ttlMs: fc.integer({ min: 1, max: 60_000 }),
  });
  const property = fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
    let now = 1;
    const lists = [0, 1, 2].map(() => new RevocationList(() => now));
    const expected = new Map<string, Revocation>();
    for (const { action, node, other, user, ttlMs } of steps) {
      now += 1000;
      const list = lists[node];
      list.removeExpired();
      const undo = list.undoOf(user);
      if (action === 'revoke') expected.set(user, { ...revoke(list, user, ttlMs), expiresAt: now + ttlMs });
      else if (action === 'copy') copy(list, lists[other]);
      else if (undo !== undefined) {
        list.merge(undo);
        if (expected.get(user)?.revokedAt === undo.revokedAt) expected.delete(user);
      }
    }
    for (const list of lists) list.removeExpired();
    for (let round = 0; round < 3; round++) for (const from of lists) for (const to of lists) copy(from, to);
    const holds = ({ user, revokedAt, expiresAt }: Revocation) => expiresAt <= now || lists[0].covers(user, revokedAt);
    return new Set(lists.map((list) => list.digest())).size === 1 && [...expected.values()].every(holds);
  });
  await t.resolves(fc.assert(property, { numRuns: 500 }));
});
