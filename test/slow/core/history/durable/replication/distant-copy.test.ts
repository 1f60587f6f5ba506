/** A node that joins from far away receives large histories without waiting a round trip for every two pages. */
import t from 'tap';
import { Backfill } from '../../../../../../src/core/history/durable/takeover/backfill.js';
import { quietScenario } from '../../../../../../src/sim/durable/scenario.js';
import { DurableStage } from '../../../../../sim/stages/durable-stage.js';

const ROUND_TRIP_MS = 40;

t.test('Backfill: a leader has more than two pages in flight to a distant node', async (t) => {
  const { latency, channels } = quietScenario();
  const stage = new DurableStage({
    nodes: 1,
    spare: 1,
    latency: { ...latency, minMs: ROUND_TRIP_MS / 2 },
    channels: Array.from({ length: 60 }, (_, i) => ({ ...channels[0], name: `orders${i}`, isLarge: true })),
  });
  const { workload, models } = stage.sim;
  const [first, second] = stage.cluster.sites;
  for (const model of [...models, ...models]) {
    workload.largeMessages = 0;
    stage.turn(first, () => workload.publish(first.node, model, false));
    stage.run(20);
  }
  const { copy } = Backfill.prototype;
  let most = 0;
  t.capture(Backfill.prototype, 'copy', function (...args) {
    most = Math.max(most, this.running.size);
    copy.apply(this, args);
  });
  stage.run(1000).boot(second).settle();
  t.ok(most > 2 && most <= 8, `${most} pages`);
  t.strictSame(stage.stored(second), [0, 60]);
});
