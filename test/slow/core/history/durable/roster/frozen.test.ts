/** One node of three freezes, with the timings of the default profile. */
import t from 'tap';
import { DEFAULTS } from '../../../../../../src/core/mesh-options.js';
import { statusOf } from '../../../../../../src/sim/durable/durable-cluster.js';
import { DurableStage } from '../../../../../sim/stages/durable-stage.js';

const termOf = ({ node }) => statusOf(node).term;

/** Publishes one message, and returns its result and the simulated time that it took. */
function timedPublish(stage, site) {
  const results = [];
  const startedAt = stage.sim.time.now;
  stage.turn(site, () =>
    site.node.mesh.publish({ channel: 'orders', data: new Uint8Array(4), binary: true }, {}, (result) =>
      results.push(result),
    ),
  );
  while (results.length === 0) stage.run(10);
  return { ...results[0], ms: stage.sim.time.now - startedAt };
}

function running(seed = 1) {
  const stage = new DurableStage({ seed, tuning: DEFAULTS });
  stage.publish(stage.run(seed * 370).cluster.sites[0]);
  return stage;
}

// The first site is the coordinator, and one of the three leads the channel.
for (const index of [0, 1, 2])
  t.test(`Frozen node: publishes continue within three seconds without node ${index + 1}`, async (t) => {
    for (const seed of [1, 2, 3, 4]) {
      const stage = running(seed);
      const { sites } = stage.cluster;
      const [frozen, other] = [sites[index], sites[(index + 1) % 3]];
      stage.cluster.stall(frozen, 4000);
      const { position, ms } = timedPublish(stage, other);
      t.ok(position?.offset === 2 && ms < 3000, `the publish took ${ms} ms`);
      stage.run(4000).settle();
      t.equal(frozen.disk.logs.get('orders').entries.size, 2, 'the node catches up when it resumes');
    }
  });

t.test('Frozen node: a publish does not time out on a node that is slow to suspect others', async (t) => {
  const stage = running();
  const [other, , frozen] = stage.cluster.sites;
  stage.turn(other, () => other.node.mesh.loopDelay(5000));
  stage.cluster.stall(frozen, 60_000);
  t.equal(timedPublish(stage, other).position?.offset, 2);
});

t.test('Frozen node: its death causes no further term', async (t) => {
  const stage = running();
  const [other, , frozen] = stage.cluster.sites;
  stage.cluster.stall(frozen, 60_000);
  timedPublish(stage, other);
  const term = termOf(other);
  t.equal(stage.run(20_000) && other.node.mesh.cluster.members().length, 1);
  t.equal(termOf(other), term);
});

t.test('Frozen node: repeated pauses of 1.5 s on a busy machine cause only one exclusion', async (t) => {
  const stage = running();
  const { sites } = stage.cluster;
  const term = termOf(sites[0]);
  for (let i = 0; i < 30; i++) {
    stage.cluster.stall(sites[i % 3], 1500);
    t.ok(timedPublish(stage, sites[(i + 1) % 3]).position);
    stage.run(100 * (i % 7));
  }
  t.equal(sites[1].node.counters.get('storage_exclusions_total'), 1);
  t.ok(termOf(sites[0]) <= term + 3);
});
