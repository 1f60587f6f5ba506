/** A partition with three sides heals in two steps, so the second merge includes a log that the first one has reset. */
import t from 'tap';
import { originOf } from '../../../../src/core/history/memory/branch-choice.js';
import { HISTORY, HistoryStage, textOf } from '../../../sim/stages/history-stage.js';
import { epoch } from '../fixtures.js';

function setup() {
  const history = { ...HISTORY, ttlMs: 600_000 };
  const stage = new HistoryStage({ nodes: 3, tuning: { profile: 'local' }, history }).ready();
  const [leader, second, third] = stage
    .node(0)
    .mesh.replicasOf('h0')
    .map((nodeId) => stage.sim.cluster.sites.findIndex((site) => site.nodeId === nodeId));
  const separate = () => stage.partition([leader], [second, third]).partition([second], [third]).run(10_000);
  const merge = (one, other) => stage.release(one, other).release(other, one).run(20_000);
  const texts = () =>
    stage.call(leader, (mesh, done) => mesh.history.read('h0', { limit: 10 }, done)).messages.map(textOf);
  return { stage, leader, second, third, separate, merge, texts };
}

t.test('Merge: a log that was reset wins against a slightly younger one', async (t) => {
  const { stage, leader, second, third, separate, merge, texts } = setup();
  separate().publishTexts(second, 'h0', 'oldest').run(100).publishTexts(third, 'h0', 'older');
  const origin = stage.node(second).mesh.peekLog('h0').epochHistory[0].epoch;
  stage.run(2000).publishTexts(leader, 'h0', 'younger');
  merge(second, third).heal().run(15_000);
  t.strictSame([texts(), stage.violations], [['oldest'], []]);
  t.strictSame(
    [leader, second, third].map((index) => stage.node(index).mesh.peekLog('h0').droppedOrigin),
    [origin, origin, origin],
  );
});

for (const origin of ['known', 'unknown'])
  t.test(`Merge: a reset log whose origin is ${origin} does not lose to its own copy on a faster clock`, async (t) => {
    const { stage, leader, second, third, separate, merge, texts } = setup();
    Object.assign(stage.site(third), { clockRate: 1.05 });
    Object.assign(stage.node(third).clock, { rate: 1.05 });
    stage.publishTexts(leader, 'h0', 'shared');
    separate().publishTexts(leader, 'h0', 'kept').publishTexts(second, 'h0', 'discarded');
    stage.publishTexts(third, 'h0', 'stale');
    merge(leader, second);
    for (const index of origin === 'unknown' ? [leader, second] : [])
      stage.node(index).mesh.components.history.memory.logs.find('h0').droppedOrigin = '';
    stage.heal().run(15_000);
    t.strictSame([texts(), stage.violations], [['shared', 'kept'], []]);
  });

t.test('Merge: copies agree on their origin after one has dropped an epoch without entries', async (t) => {
  const epochHistory = [epoch('a-1', 1), epoch('b-1', 1), epoch('c-1', 5)];
  const origins = [0, 1].map((dropped) => originOf({ epochHistory: epochHistory.slice(dropped), droppedOrigin: '' }));
  t.strictSame(origins, ['b-1', 'b-1']);
});
