/** Durable channels while the nodes have different values of `cluster.ring.replicas`. */
import t from 'tap';
import type { DurableSite } from '../../../../../src/sim/durable/site.js';
import { DurableStage } from '../../../../sim/stages/durable-stage.js';

function restart(stage: DurableStage, site: DurableSite, replicas: number): DurableStage {
  stage.cluster.crash(site, false);
  Object.assign(site, { tuning: { replicas } });
  return stage.boot(site).run();
}

function start(overrides: ConstructorParameters<typeof DurableStage>[0] = {}) {
  const stage = new DurableStage({ nodes: 4, ...overrides });
  stage.publish(stage.cluster.sites[0]);
  return { stage, sites: stage.cluster.sites };
}

for (const replicas of [2, 5]) {
  t.test(
    `Replicas: the value ${replicas} on the coordinator alone changes nothing, even after a power loss`,
    async (t) => {
      const { stage, sites } = start();
      t.equal(restart(stage, sites[0], replicas).publish(sites[0]), 1);
      t.equal(stage.replicas.length, 3);
      stage
        .crash(...sites)
        .boot(sites[0])
        .run()
        .boot(...sites)
        .settle();
      t.equal(stage.replicas.length, 3);
      t.strictSame(stage.read(sites[0]), [0, 1]);
      t.strictSame(stage.end(), []);
    },
  );

  t.test(`Replicas: the value ${replicas} applies once the last node has it`, async (t) => {
    const { stage, sites } = start({ restartGraceMs: 600_000 });
    const counts = sites.map((site) => {
      restart(stage, site, replicas).publish(site);
      return stage.replicas.length;
    });
    t.strictSame(counts, [3, 3, 3, Math.min(4, replicas)]);
    for (const site of stage.replicas) t.strictSame(stage.stored(site), [0, 1, 2, 3, 4]);
    t.strictSame(stage.end(), []);
  });
}

t.test('Replicas: a node that is away delays a change until it is removed', async (t) => {
  const { stage, sites } = start({ restartGraceMs: 40_000 });
  for (const site of sites.slice(0, 3)) restart(stage, site, 2);
  const stored = (): number => stage.cluster.rosters.newestSettled()!.replicas;
  stage.crash(sites[3]).run(20_000);
  t.equal(stored(), 3);
  stage.run(50_000);
  t.equal(stored(), 2);
  t.strictSame(stage.read(sites[0]), [0]);
});
