import t from 'tap';
import { HistoryStage } from '../../sim/stages/history-stage.js';

t.test('Confirmations: a subscribe that begins without a leader waits for the next one', async (t) => {
  const stage = new HistoryStage({ nodes: 1 }).ready();
  const { cluster, time } = stage.sim;
  const node = stage.node(0);
  const ignore = () => {};
  cluster.start(cluster.addSite(), [stage.site(0)]);
  stage.until('the second node is joining', () => node.mesh.cluster.members().length === 1).hold(1, 0);
  cluster.leave(stage.site(0), ignore, ignore);
  stage.run(50);
  t.strictSame(node.mesh.replicasOf('presence p'), [], 'no node can lead');

  const ann = stage.client(0, { presence: { user: 'ann', info: '' } });
  time.turn(node, () => node.mesh.subscriptions.subscribe(ann, 'p', ignore));
  stage.run(50);
  const { presence } = node.mesh.components;
  t.ok(presence.isListed('p', ann), 'the subscribe does not wait for a leader that may never come');
  cluster.hold(stage.site(0), stage.site(1), ['data']);
  stage.release(1, 0).until('the second node leads', () => node.mesh.replicasOf('presence p').length === 1);
  t.notOk(presence.isListed('p', ann), 'that node has not recorded the member');
  stage.release(0, 1).until('the member is recorded', () => presence.isListed('p', ann));
});
