import t from 'tap';
import { TakeoverPlanner } from '../../../../../src/core/history/durable/takeover/takeover-plan.js';
import { epoch, stub } from '../../fixtures.js';

/** Plans the takeover of node `a` from the logs of `a` and `b`. */
function plan(a, b, diverged: string[] = []) {
  const placement = stub({
    definition: { log: { settled: null, unsettled: [], forgotten: [] }, participants: [] },
    survivors: { judge: () => 'current', mayHaveContinued: () => false },
    participant: (nodeId) => ({ diskId: nodeId }),
    isDiverged: (diskId) => diverged.includes(diskId),
    mayHold: () => true,
    wasBypassed: () => false,
  });
  const log = {
    epochHistory: [epoch('a-1')],
    firstOffset: 1,
    lastOffset: 1,
    committed: 1,
    holes: [],
    idleMs: 0,
    term: 5,
  };
  const reports = new Map(Object.entries({ a: { ...log, ...a }, b: { ...log, ...b } }));
  return new TakeoverPlanner(placement, 'a', 60_000).plan('c', reports);
}

t.test('TakeoverPlanner: keeps the first message of a channel that a diverged disk has also created', async (t) => {
  const [created, other] = [{ committed: 0 }, { epochHistory: [epoch('b-1')] }];
  t.equal(plan(created, other, ['b']).holder, 'a');
  t.equal(plan(created, other).holder, 'b', 'the log of a current replica is preferred');
});

t.test(
  'TakeoverPlanner: continues after the entries that only forgotten disks held, and saves the older ones',
  async (t) => {
    const withHole = (from) => ({ lastOffset: 9, holes: [{ from, to: 5 }] });
    t.match(plan(withHole(3), withHole(1)), {
      lostUpTo: 5,
      log: { firstOffset: 6 },
      setAside: [{ nodeId: 'a', from: 1, to: 5 }],
    });
  },
);
