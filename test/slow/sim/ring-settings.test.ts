/** Seeded runs in which the processes have different `cluster.ring` settings. */
import t from 'tap';
import { drawDurableScenario } from '../../../src/sim/durable/scenario.js';
import { DurableSimulation } from '../../../src/sim/durable/simulation.js';
import { drawRingChanges } from '../../../src/sim/scenario/rings.js';
import { drawSwarm } from '../../../src/sim/scenario/swarm.js';
import { Simulation } from '../../../src/sim/simulation.js';

for (const seed of [1, 2])
  t.test(`Simulation: all invariants hold with different ring settings, seed ${seed}`, async (t) => {
    const swarm = drawSwarm(seed, { profile: 'rolling', nodes: 4, history: true, presence: true, gateways: true });
    t.strictSame(new Simulation({ ...swarm, rings: drawRingChanges(seed, 'memory') }).run().violations, []);
    const scenario = { ...drawDurableScenario(seed, { nodes: 4 }), rings: drawRingChanges(seed, 'durable') };
    t.strictSame(new DurableSimulation(scenario).run().violations, []);
  });
