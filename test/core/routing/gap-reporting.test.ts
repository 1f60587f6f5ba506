/**
 * If a message for a node is dropped instead of queued, that node must report a gap to its subscribers as soon as it is
 * reachable.
 */
import t from 'tap';
import { Stage } from '../../sim/stages/stage.js';

const gaps = ({ sim }: Stage): string[] =>
  sim.oracle.gaps.map(({ node, peer, channel }) => `${node.nodeId} ${peer} ${channel}`);

t.test('Gap: is reported if a node is unreachable for longer than messages stay queued', async (t) => {
  const stage = new Stage({ nodes: 2, tuning: { resumeMs: 500, profile: 'lan', redialMaxMs: 300 } }).ready();
  const [channel] = stage.sim.workload.channels;
  stage.subscribed(0, channel);
  stage.sim.cluster.reset(stage.site(0), stage.site(1));
  stage.run(1.1).hold(0, 1).hold(1, 0).run(1500);
  t.strictSame(stage.published(1, channel).unconfirmed, ['n1']);
  stage.release(0, 1).release(1, 0).run(2000);
  t.strictSame(gaps(stage), [`n1 n2 ${channel}`]);
  t.strictSame(stage.end(), []);
});

/** n1 can neither reach the channel's only owner nor flood, and n2 has a subscriber. */
function withSilentOwner() {
  const tuning = { replicateAllUpTo: 0, replicas: 1, floodsPerSecond: 0.001, floodBurst: 0, profile: 'lan' } as const;
  const stage = new Stage({ nodes: 4, tuning }).ready();
  const channel = stage.channelOwnedBy(3);
  stage.subscribed(0, channel);
  stage.subscribed(1, channel);
  return { stage: stage.partition([0], [3]), channel };
}

t.test('Gap: is reported if a lookup times out after the message has reached a local subscriber', async (t) => {
  const { stage, channel } = withSilentOwner();
  t.strictSame(stage.published(0, channel), { success: 1, fail: 3, unconfirmed: ['n2', 'n3', 'n4'] });
  t.strictSame(gaps(stage.run(1100)), [`n2 n1 ${channel}`], 'only the node with a subscriber reports a gap');
  t.strictSame(stage.heal().end(), []);
});

t.test('Gap: is reported if a lookup times out and the publisher does not wait for the result', async (t) => {
  const { stage, channel } = withSilentOwner();
  stage.unsubscribe(0, channel);
  const node = stage.node(0);
  stage.sim.time.turn(node, () => node.mesh.publish({ channel, data: new Uint8Array(4), binary: true }));
  t.strictSame(gaps(stage.run(3100)), [`n2 n1 ${channel}`]);
});

t.test('Gap: is reported if a lookup times out and only a trace may receive the result', async (t) => {
  const { stage, channel } = withSilentOwner();
  stage.unsubscribe(0, channel);
  const node = stage.node(0);
  const message = { channel, data: new Uint8Array(4), binary: true };
  stage.sim.time.turn(node, () => node.mesh.publish(message, { steps: [] }, () => {}));
  t.strictSame(gaps(stage.run(3100)), [`n2 n1 ${channel}`]);
});

t.test('Gap: is not reported if a lookup times out and the publish is refused', async (t) => {
  const { stage, channel } = withSilentOwner();
  stage.unsubscribe(0, channel);
  t.strictSame(stage.published(0, channel).unconfirmed, ['refused']);
  t.strictSame(gaps(stage.run(1100)), []);
  t.strictSame(stage.heal().end(), []);
});
