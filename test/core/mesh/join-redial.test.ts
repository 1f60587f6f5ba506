import t from 'tap';
import { Stage } from '../../sim/stages/stage.js';

t.test('Mesh join: a node dials its seeds again if every member that it has met is gone', async (t) => {
  // The periodic reconnect to dead members must not be what finds the seed.
  const stage = new Stage({ nodes: 1, tuning: { healMs: 3_600_000 } }).ready();
  const { cluster } = stage.sim;
  const [first, second, joiner] = [stage.site(0), cluster.addSite(), cluster.addSite()];
  const { mesh } = cluster.start(joiner, [first, second]);
  const members = () => mesh.cluster.members().map(({ nodeId }) => nodeId);
  stage.until('the node has met the first seed', () => members().length === 1);
  cluster.crash(first, true);
  stage.until('that seed is declared dead', () => members().length === 0);
  t.equal(mesh.phase, 'joining');

  cluster.start(second, []);
  stage.until('the node is ready', () => mesh.phase === 'ready');
  t.strictSame(members(), [second.nodeId]);
});
