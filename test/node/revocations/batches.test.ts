/** Changes to the revocations are applied in batches, which pause only after one has blocked the event loop. */
import t from 'tap';
import { Revocations } from '../../../src/access/revocations.js';
import { LocalRevocations } from '../../../src/node/revocations/local-revocations.js';
import { quietLog } from '../cluster.js';

/** Closing the connections of a batch takes `closingMs`, and nothing else takes time. */
function setUp(closingMs: number) {
  const [revocations, pauses, saved] = [new Revocations(), [], []];
  let now = 0;
  const time = { now: () => now, wait: async (ms) => void pauses.push(ms) };
  function closeRevoked() {
    now += closingMs;
    return [];
  }
  const file = { save: async ({ users }) => void saved.push(users.map(({ user }) => user)) };
  const local = new LocalRevocations(revocations, [{ closeRevoked }], file, quietLog(), time);
  const revoke = (user) => local.apply('users', [revocations.lists.users.revocationOf(user, 60_000)]);
  return { revoke, pauses, saved };
}

t.test('LocalRevocations: consecutive changes do not wait, and concurrent ones share a write', async (t) => {
  const { revoke, pauses, saved } = setUp(0);
  for (const user of ['ann', 'bob']) await revoke(user);
  await Promise.all(['cat', 'dan'].map(revoke));
  t.strictSame(pauses, [0, 0, 0]);
  t.strictSame(saved, [['ann'], ['bob'], ['cat', 'dan']]);
});

t.test('LocalRevocations: pauses after a batch that blocked the event loop, for at most a second', async (t) => {
  for (const [closingMs, pauseMs] of [
    [5, 50],
    [500, 1000],
  ]) {
    const { revoke, pauses } = setUp(closingMs);
    for (const user of ['ann', 'bob']) await revoke(user);
    t.strictSame(pauses, [0, pauseMs]);
  }
});
