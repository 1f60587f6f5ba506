/** Every replica must tell its store whether a removal is a purge, although the leader sends only the first offset. */
import t from 'tap';
import { quietScenario } from '../../src/sim/durable/scenario.js';
import { DurableStage } from './durable-stage.js';

for (const size of [1, 3])
  t.test(`Durable channels of size ${size}: a purge reaches each store as one, and retention does not`, async (t) => {
    const stage = new DurableStage({ channels: [{ ...quietScenario().channels[0], size, ttlMs: 60_000 }] });
    const [leader, , absent] = stage.replicas;
    const purged = new Set<string>();
    for (const { disk, nodeId } of stage.replicas) {
      disk.onSynced = () => {};
      disk.onWrite = ({ changes }) => changes.some(({ isPurge }) => isPurge) && purged.add(nodeId);
    }
    const publish = (): void => {
      stage.turn(leader, () => leader.node!.mesh.publish('orders', new Uint8Array(4), true, null));
      stage.run(5000);
    };
    for (let i = 0; i < 6; i++) publish();
    t.strictSame([stage.run(70_000).stored(leader), purged.size], [[], 0]);
    publish();
    stage.crash(absent).run(10_000);
    stage.turn(leader, () => leader.node!.mesh.removeHistory('orders', () => {}));
    stage.run(1000);
    t.equal(purged.size, 2);
    stage.boot(absent).settle();
    t.equal(purged.size, 3);
  });
