import t from 'tap';
import { TakeoverPlanner } from '../../../../../src/core/history/durable/takeover/takeover-plan.js';
import { epoch, stub } from '../../fixtures.js';

/** Returns the node whose log is adopted if `a` has created a channel, and `b` has a committed log of another origin. */
function holderIfDiverged(...diverged: string[]): string {
  const placement = stub({
    definition: { log: { settled: null, unsettled: [], forgotten: [] }, participants: [] },
    witnesses: { judge: () => 'current', mayHaveContinued: () => false },
    participant: (nodeId) => ({ diskId: nodeId }),
    isDiverged: (diskId) => diverged.includes(diskId),
    mayHold: () => true,
    wasBypassed: () => false,
  });
  const log = { firstOffset: 1, lastOffset: 1, holes: [], idleMs: 0, term: 5 };
  const reports = new Map([
    ['a', { ...log, epochHistory: [epoch('a-1')], committed: 0 }],
    ['b', { ...log, epochHistory: [epoch('b-1')], committed: 1 }],
  ]);
  return new TakeoverPlanner(placement, 'a', 60_000).plan('c', reports).holder;
}

t.test('TakeoverPlanner: keeps the first message of a channel that a diverged disk has also created', async (t) => {
  t.equal(holderIfDiverged('b'), 'a');
  t.equal(holderIfDiverged(), 'b', 'the log of a current replica is preferred');
});
