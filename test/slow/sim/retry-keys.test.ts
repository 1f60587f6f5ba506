/** Runs racing publishes with retry keys on clusters in which the publishing node often does not own the channel. */
import t from 'tap';
import { drawSwarm } from '../../../src/sim/scenario/swarm.js';
import { Simulation } from '../../../src/sim/simulation.js';
import { before } from '../../../src/sim/world/override.js';

const KEYS = { channels: 20, callMs: 40, retryKeyShare: 0.9, moveShare: 0.5, offlineShare: 0.5 };

function simulationOf(profile, { nodes, gateways = [] }): Simulation {
  const swarm = drawSwarm(1, { profile, nodes, keys: true });
  const simulation = new Simulation({
    ...swarm,
    keys: KEYS,
    roles: { gateways },
    tuning: { ...swarm.tuning, replicateAllUpTo: 8, replicas: 3 },
  });
  return simulation;
}

for (const [name, cluster] of Object.entries({
  gateways: { nodes: 5, gateways: [3, 4] },
  'nine nodes': { nodes: 9 },
})) {
  t.test(`Batch lookups: all invariants hold during faults with ${name}`, async (t) => {
    const { violations, coverage } = simulationOf('mixed', cluster).run();
    t.strictSame(violations, []);
    t.ok(coverage.has('keys: batch lookups before a reservation'));
    t.ok(coverage.has('keys: batch lookups without a reservation'));
  });

  t.test(`Batch lookups: the simulator detects a response that omits a subscriber with ${name}`, async (t) => {
    const simulation = simulationOf('calm', cluster);
    before(simulation.keys.checker, 'started', ({ mesh }) => {
      mesh.components.batchLookups.responseTo = ({ channels }) => channels.map(() => []);
    });
    t.match(simulation.run().violations[0]?.invariant, /^(coverage|no loss in graceful runs)$/);
  });
}
