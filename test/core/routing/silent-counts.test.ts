/** The delivery counts of publishes beside a frozen node, with the default timings. */
import t from 'tap';
import { DEFAULTS } from '../../../src/core/mesh-options.js';
import { bytes, HistoryStage } from '../../sim/stages/history-stage.js';
import { Stage } from '../../sim/stages/stage.js';

const start = () => new Stage({ nodes: 4, tuning: DEFAULTS }).ready();

function timedPublish(stage) {
  const { now } = stage;
  const { success, unconfirmed } = stage.published(0, 'c0');
  return { success, unconfirmed, ms: stage.now - now };
}

t.test('Counts: publishes do not wait for a suspected node that has missed a change of the view', async (t) => {
  const stage = start();
  stage.sim.cluster.stall(stage.site(3), 4000);
  stage.sim.cluster.start(stage.sim.cluster.addSite(), [stage.site(0)]);
  t.ok(timedPublish(stage.run(100)).ms < 1600, 'the first publish waits only for the probe that it causes');
  t.strictSame(timedPublish(stage), { success: 0, unconfirmed: ['n4'], ms: 0 });
  t.strictSame(stage.end(), []);
});

t.test('Counts: a node that resumes receives the unconfirmed messages, and is counted again', async (t) => {
  const stage = start();
  stage.subscribed(3, 'c0');
  const received = stage.frames('publish');
  stage.sim.cluster.stall(stage.site(3), 3000);
  for (let i = 0; i < 3; i++) t.strictSame(timedPublish(stage).unconfirmed, ['n4']);
  t.match(timedPublish(stage.run(2000)), { success: 1, unconfirmed: [] });
  t.strictSame([received.length, stage.end()], [4, []]);
});

t.test('Counts: they stay exact while a responsive node is suspected', async (t) => {
  const stage = start();
  stage.subscribed(3, 'c0');
  const suspicion = { ...stage.node(3).mesh.cluster.self(), state: 'suspect', accuser: 'n2' };
  stage.sim.time.turn(stage.node(0), () => stage.node(0).mesh.components.membership.merge([suspicion]));
  t.match(timedPublish(stage), { success: 1, unconfirmed: [] });
});

t.test('Counts: they stay exact while a busy node misses its probes', async (t) => {
  const stage = new Stage({ nodes: 2, tuning: { ...DEFAULTS, profile: 'local' } }).ready();
  stage.subscribed(1, 'c0');
  const { membership } = stage.node(0).mesh.components;
  t.match(timedPublish(stage), { success: 1, unconfirmed: [] });
  stage.sim.cluster.stall(stage.site(1), 900);
  const states = new Set();
  const publication = stage.publish(0, 'c0');
  stage.until('the publish is answered', () => states.add(membership.stateOf('n2')) && publication.result !== null);
  t.ok(states.has('suspect'));
  t.match(publication.result, { success: 1, fail: 0 });
  t.strictSame(stage.end(), []);
});

t.test('Counts: they stay exact if a resumed node is idle, and its refutation has not arrived yet', async (t) => {
  const stage = new HistoryStage({ nodes: 4, tuning: DEFAULTS }).ready();
  stage.join(3, stage.client(3), 'c0');
  const { membership, history } = stage.node(0).mesh.components;
  stage.sim.cluster.stall(stage.site(3), 5000);
  stage.until('the node is left out', () => history.durable.isLeftOut('n4'));
  t.capture(membership, 'merge');
  stage.until('it has resumed', () => stage.now > stage.node(3).stalledUntil);
  const { inbox } = stage.node(0).mesh.components.peers.find('n4');
  stage.run(20).until('it is idle', () => stage.node(0).clock.now() - inbox.receivedAt > 100);
  t.equal(membership.stateOf('n4'), 'suspect');
  const message = { channel: 'c0', data: bytes('x'), binary: false };
  t.match(
    stage.call(0, (mesh, done) => mesh.publish(message, {}, done)),
    { success: 1, unconfirmed: [] },
  );
});
