/** Clusters whose nodes have different `cluster.ring` settings. */
import t from 'tap';
import { View } from '../../../src/core/peers/view.js';
import type { Site } from '../../../src/sim/world/sim-node.js';
import { HistoryStage } from '../../sim/stages/history-stage.js';
import { record } from '../record.js';

const OWN = { replicateAllUpTo: 99, replicas: 9 };
const CHANNELS = ['h1', 'h2', 'h3', 'h4', 'h5', 'h6'];

function shapeOf(full: string[], gateways: string[] = []): string {
  const members = [...full, ...gateways].map((ring, i) =>
    record(`n${i}`, { ring, configuredRole: i < full.length ? 'full' : 'gateway' }),
  );
  const { replicateAllUpTo, replicas } = new View(members, OWN).shape;
  return `${replicateAllUpTo} ${replicas}`;
}

t.test('View: uses the most common ring settings of the full nodes', async (t) => {
  t.equal(shapeOf(['8 3', '16 1', '8 3']), '8 3');
  t.equal(shapeOf(['8 3', '16 1']), '16 3', 'the higher value wins a tie');
  t.equal(shapeOf(['8 3'], ['16 5', '16 5']), '8 3', 'gateways do not count');
  t.equal(shapeOf(['', '8 0', 'x']), '99 9', 'unknown and malformed settings do not count');
});

function restart(stage: HistoryStage, index: number, next: Pick<Site, 'tuning'>): void {
  const { cluster } = stage.left(index).sim;
  cluster.start(Object.assign(stage.site(index), next), cluster.sites);
  stage.ready();
}

/** Publishes to each channel and returns the offsets, which start again at 1 if a history was lost. */
function publishAll(stage: HistoryStage, index: number): (number | undefined)[] {
  for (const channel of CHANNELS) stage.publishTexts(index, channel, 'text');
  const { nodes } = stage.sim.cluster;
  return CHANNELS.map((channel) => {
    const [leaderId] = stage.node(index).mesh.replicasOf(channel);
    return nodes.find(({ nodeId }) => nodeId === leaderId)!.mesh.peekLog(channel)?.lastOffset;
  });
}

t.test('Ring settings: a rolling restart changes them and keeps the histories', async (t) => {
  const stage = new HistoryStage({ nodes: 3 }).ready();
  const tuning = { replicateAllUpTo: 0, replicas: 2 };
  publishAll(stage, 0);
  for (const index of [0, 1, 2]) {
    restart(stage, index, { tuning });
    t.strictSame(
      publishAll(stage, index),
      CHANNELS.map(() => index + 2),
    );
  }
  t.strictSame(stage.node(0).mesh.components.peers.view.shape, tuning);
});

t.test('Ring settings: a gateway with another value stops no history', async (t) => {
  const roles = { gateways: [1] };
  const stage = new HistoryStage({ nodes: 2, roles, tuning: { replicateAllUpTo: 16 } }).ready();
  publishAll(stage, 0);
  restart(stage, 1, { tuning: { replicateAllUpTo: 8 } });
  t.strictSame(
    publishAll(stage, 1),
    CHANNELS.map(() => 2),
  );
});
