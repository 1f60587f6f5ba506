/** `node.role: gateway` in simulated clusters. The last two of five nodes are gateways. */
import t from 'tap';
import { bytes, HistoryStage, textOf } from '../../sim/stages/history-stage.js';
import { Stage } from '../../sim/stages/stage.js';

const CHANNELS = Array.from({ length: 20 }, (_, i) => `h${i}`);
const start = (gateways = [3, 4]) => new HistoryStage({ nodes: 5, roles: { gateways } }).ready();
const ownersOn = (stage, index) => stage.node(index).mesh.explain('c0').owners.join(' ');
const publishOnce = (stage, index, channel) =>
  stage.call(index, (mesh, done) => mesh.publish({ channel, data: bytes('once'), binary: false }, { key: 'k' }, done));

function historiesOn(stage, index) {
  const read = (channel) => stage.call(index, (mesh, done) => mesh.history.read(channel, { limit: 10 }, done));
  return [...new Set(CHANNELS.map((channel) => read(channel).messages.map(textOf).join()))];
}

function restart(stage, index) {
  stage.left(index);
  stage.sim.cluster.start(stage.site(index), stage.sim.cluster.sites);
  stage.ready().run(1000);
}

t.test('Gateway role: a gateway stores nothing for the cluster', async (t) => {
  const stage = start();
  for (const channel of CHANNELS) publishOnce(stage, 3, channel);
  restart(stage, 4);
  stage.subscribed(0, 'c0');
  t.equal(publishOnce(stage, 4, 'h0').kind, 'duplicate');
  const { mesh } = stage.node(4);
  t.strictSame(
    [mesh.counts().directory, mesh.history.counts().entries, mesh.components.keyReplicas.store.size],
    [0, 0, 0],
  );
});

t.test('Gateway role: a publish through a gateway reaches full nodes and other gateways', async (t) => {
  const stage = new Stage({ nodes: 5, roles: { gateways: [3, 4] } }).ready();
  stage.subscribed(0, 'c0');
  stage.subscribed(4, 'c0');
  t.equal(stage.published(3, 'c0').success, 2);
  t.strictSame(stage.end(), []);
});

t.test('Gateway role: a frozen gateway does not delay subscribes, unlike a full node', async (t) => {
  const waitBeside = (stage) => {
    stage.sim.cluster.stall(stage.site(4), 20_000);
    const { now } = stage;
    stage.subscribed(0, 'c0');
    stage.subscribed(3, 'c1');
    return stage.now - now;
  };
  t.ok(waitBeside(start()) < 20);
  t.ok(waitBeside(start([])) > 1000);
});

t.test('Gateway role: gateways take the history over from the last full node, and hand it back', async (t) => {
  const stage = start();
  for (const channel of CHANNELS) publishOnce(stage, 0, channel);
  stage.left(0).left(1).run(500);
  t.equal(ownersOn(stage, 3), 'n3');
  stage.left(2).run(500);
  t.equal(ownersOn(stage, 3), 'n4 n5');
  t.strictSame(historiesOn(stage, 3), ['once']);
  stage.sim.cluster.start(stage.site(0), [stage.site(3)]);
  t.equal(ownersOn(stage.run(5000), 3), 'n1');
  t.strictSame(historiesOn(stage, 4), ['once']);
  t.equal(stage.node(3).mesh.history.counts().entries, 0);
});
