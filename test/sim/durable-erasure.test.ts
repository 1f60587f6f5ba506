/** Every replica must tell its store whether a removal is a purge, although the leader sends only the first offset. */
import t from 'tap';
import { quietScenario } from '../../src/sim/durable/scenario.js';
import { DurableStage } from './durable-stage.js';

for (const size of [1, 3])
  t.test(`Durable channels of size ${size}: a purge reaches each store as one, and retention does not`, async (t) => {
    const stage = new DurableStage({
      channels: [{ ...quietScenario().channels[0], size, ttlMs: 60_000, isPurged: true }],
    });
    const [leader, , absent] = stage.replicas;
    const purged = new Set<string>();
    for (const { disk, nodeId } of stage.replicas) {
      const { onWrite } = disk;
      disk.onWrite = (batch) => {
        if (batch.changes.some(({ isPurge }) => isPurge)) purged.add(nodeId);
        onWrite(batch);
      };
    }
    const publish = (): void => void t.type(stage.run(5000).publish(leader), 'number');
    for (let i = 0; i < 6; i++) publish();
    t.strictSame([stage.run(70_000).stored(leader), purged.size], [[], 0]);
    publish();
    stage.crash(absent).run(10_000);
    stage.turn(leader, () => stage.sim.workload.purge(leader.node!, stage.model));
    stage.run(1000);
    t.equal(purged.size, 2);
    stage.boot(absent).settle();
    t.strictSame([purged.size, stage.sim.violations], [3, []]);
  });
