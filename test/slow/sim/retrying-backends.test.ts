/** Runs the backends that retry through scripted freezes and crashes, with the real node and with a planted bug. */
import t from 'tap';
import { drawMaps } from '../../../src/sim/maps/shape.js';
import { override } from '../../../src/sim/world/override.js';
import { DurableStage } from '../../sim/stages/durable-stage.js';
import { mapRule } from '../../sim/stages/map-stage.js';

/** Freezes and then crashes each node. Returns the violated invariants. */
function runFaults(scenario, workload, plant = (_components) => {}) {
  const stage = new DurableStage(scenario);
  const { sites } = stage.cluster;
  for (const { node } of sites) plant(node.mesh.components);
  stage.sim[workload].begin();
  for (const [i, site] of sites.entries()) {
    stage.run(1000).cluster.stall(site, [1000, 3000, 11_000][i]);
    stage.run(site.node.stalledUntil - stage.sim.time.now + 2000);
  }
  for (const site of sites) {
    stage.crash(site).run(1000).boot(site).settle();
    plant(site.node.mesh.components);
  }
  return [...new Set(stage.end().map((violation) => violation.split(':')[0]))];
}

t.test('Simulator: a suppressed write is never applied, unless its key does not record the verdict', async (t) => {
  const off = { clearShare: 0, updateMs: 0, compactMs: 0, subscribers: 0, readMs: 1e9, writeMs: 1e9 };
  const load = { keys: 1, maxPayload: 8, removeShare: 0.5, conditionShare: 1, callMs: 50 };
  const maps = { ...drawMaps(1, true), ...off, ...load, maps: [{ name: 'm', rule: mapRule().map }] };
  const forgetVerdicts = ({ keyReplicas }) =>
    override(
      keyReplicas.store,
      'commit',
      (commit) => (used, ttlMs, replicas) => commit(used, used.suppressed ? 0 : ttlMs, replicas),
    );
  t.strictSame(runFaults({ maps }, 'maps'), []);
  t.strictSame(runFaults({ maps }, 'maps', forgetVerdicts), ['a suppressed write is never applied']);
});

t.test('Simulator: ordered batches keep their order, unless a node continues after a failure', async (t) => {
  const scenario = { hasOrderedBatches: true };
  const ignoreFailures = ({ mesh }) =>
    override(mesh, 'publish', (publish) => (message, options, done) => {
      if (options?.cancellation === undefined) return publish(message, options, done);
      return publish(message, options, (result) => {
        const next = options.key.replace(/\d+/, (number) => Number(number) + 1);
        if (result.problem !== undefined) publish(message, { key: next });
        done(result);
      });
    });
  t.strictSame(runFaults(scenario, 'ordered'), []);
  t.strictSame(runFaults(scenario, 'ordered', ignoreFailures), ['ordered batches keep their order']);
});
