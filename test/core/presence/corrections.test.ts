import t from 'tap';
import { presenceLogOf } from '../../../src/core/channels/presence-log-name.js';
import { HistoryStage } from '../../sim/stages/history-stage.js';

t.test('Corrections: hooks get a leave although a second partition discards the log with the first one', async (t) => {
  const stage = new HistoryStage({ nodes: 2, tuning: { profile: 'local', replicas: 1 } }).ready();
  const leader = [0, 1].find((i) => stage.node(i).nodeId === stage.node(0).mesh.replicasOf(presenceLogOf('p'))[0]);
  const other = 1 - leader;
  const listed = new Set();
  /** The batches that wait on each node whose hook is slow. */
  const waiting = new Map();
  const resume = (index) => {
    const [done] = waiting.get(index);
    waiting.delete(index);
    stage.sim.time.turn(stage.node(index), done);
  };
  for (const index of [leader, other])
    stage.node(index).mesh.presence.onEvent({
      isActive: () => true,
      deliver: (events, done) => {
        for (const { event, user } of events) listed[event === 'leave' ? 'delete' : 'add'](user);
        if (waiting.has(index)) waiting.get(index).push(done);
        else done();
      },
    });
  const join = (index, user) => {
    const client = stage.client(index);
    stage.join(index, client, 'p', { presence: { user, info: '' } });
    return () =>
      stage.sim.time.turn(stage.node(index), () => stage.node(index).mesh.subscriptions.unsubscribe(client, 'p'));
  };
  const hasMembers = (count) => () => [0, 1].every((i) => stage.node(i).mesh.cluster.members().length === count - 1);
  const partition = () => stage.partition([0], [1]).until('the sides separate', hasMembers(1));

  partition();
  const leave = join(other, 'ann');
  waiting.set(leader, []).set(other, []);
  join(leader, 'bob');
  join(other, 'eve');
  leave();
  stage.run(3000).heal().until('the sides merge', hasMembers(2));
  resume(other);
  stage.run(5000);
  t.ok(listed.has('ann'), 'the correction waits behind the slow batch');

  partition();
  join(other, 'cat');
  join(leader, 'dan');
  stage.heal().until('the sides merge', hasMembers(2));
  stage.run(1000);
  resume(leader);
  stage.run(5000);
  t.strictSame([...listed].sort(), ['bob', 'cat', 'dan', 'eve']);
});
