import t from 'tap';
import { bytes, HistoryStage } from '../../../sim/stages/history-stage.js';

t.test('Full sync: a replica catches up in several frames without resetting its session', async (t) => {
  const stage = new HistoryStage({ nodes: 2 }).ready().publishTexts(0, 'h', 'first');
  const leader = [0, 1].find((i) => stage.node(i).mesh.history.explain('h').leads);
  const node = stage.node(leader);
  const results = [];
  stage.sim.cluster.reset(stage.site(0), stage.site(1));
  stage.until('the leader loses the session', () => node.mesh.components.peers.inView[0].session === null);
  stage.sim.time.turn(node, () => {
    for (const letter of 'abcdef') {
      const message = { channel: 'h', data: bytes(letter.repeat(200_000)), binary: false };
      node.mesh.publish(message, {}, (result) => results.push(result));
    }
  });
  const frames = stage.frames('replicate');
  stage.until('the publishes complete', () => results.length === 6);
  t.strictSame(
    frames.map(({ from, base }) => ({ from, base })),
    [
      { from: 2, base: 1 },
      { from: 5, base: 0 },
    ],
    'only the first frame has a base',
  );
  t.strictSame(stage.violations, []);
});
