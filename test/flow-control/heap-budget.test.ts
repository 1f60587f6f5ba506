/** Tests the heap budgets, and their users that small-heap.test.ts cannot reach with a single node. */
import t from 'tap';
import type { FollowOutcome } from '../../src/api/backplane.js';
import type { PresenceOutcome } from '../../src/core/message/message.js';
import { createHeapBudgets } from '../../src/flow-control/heap-budget.js';
import { budgetedPresenceWatch } from '../../src/node/limits/presence-watch-budget.js';
import { live } from '../api/live.js';
import { until } from '../support/until.js';

t.test('HeapBudget: refuses what does not fit, and frees a reservation after its last holder', async (t) => {
  const { requests } = createHeapBudgets(800);
  for (let cycle = 0; cycle < 2; cycle++) {
    const first = requests.reserve(60)!;
    t.strictSame([requests.reserve(41), first.grow(41), first.grow(40)], [null, false, true]);
    first.retain().release();
    t.equal(requests.usedBytes, 100);
    first.release();
    t.equal(requests.usedBytes, 0);
  }
});

t.test('Presence watches: a member list counts toward the budget until its watch ends', async (t) => {
  const { filters } = createHeapBudgets(16 * 3000);
  const members = [{ client: '1', user: '', info: 'x'.repeat(1000) }];
  const list: PresenceOutcome = {
    ok: true,
    position: { epoch: 'e', offset: 1 },
    clients: 1,
    users: 1,
    members,
    complete: true,
  };
  let watches = 0;
  const follow = budgetedPresenceWatch(
    {
      follow(_channel, _changed, began) {
        watches++;
        began(list);
        return () => void watches--;
      },
    },
    filters,
  );
  for (let cycle = 0; cycle < 2; cycle++) {
    const outcomes: FollowOutcome[] = [];
    const [stop] = ['a', 'b'].map((channel) =>
      follow(
        channel,
        () => {},
        (outcome) => outcomes.push(outcome),
      ),
    );
    t.strictSame(outcomes, [list, { ok: false, reason: 'memory_limit' }]);
    stop();
    await until(() => watches === 0);
    t.equal(filters.usedBytes, 0);
  }
});

t.test('WebSocket API: calls that wait for an earlier publish count toward the budget', async (t) => {
  const budgets = createHeapBudgets(8 * 1_000_000);
  const { mesh, socket } = await live(t, { budgets });
  const client = await socket();
  mesh.held = [];
  client.send({ m: 'mesh.publish', p: { c: 'c', d: '' } });
  for (const i of [1, 2]) client.send(`{"m":"mesh.subscribe","p":{"c":["c"]},"i":${i}}${' '.repeat(300_000)}`);
  t.match(JSON.parse(await client.next()), { E: { c: 104, m: /waiting requests on this node/ }, i: 2 });
  for (const complete of mesh.held) complete();
  await client.next();
  t.match(JSON.parse(await client.next()), { E: null, i: 1 });
  t.equal(budgets.requests.usedBytes, 0);
});
