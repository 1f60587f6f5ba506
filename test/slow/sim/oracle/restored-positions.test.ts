/** Tests that the simulator's devices return with their positions after a restore, and that the oracle checks the result. */
import t from 'tap';
import { drawDurableScenario } from '../../../../src/sim/durable/scenario.js';
import { DurableSimulation } from '../../../../src/sim/durable/simulation.js';
import { override } from '../../../../src/sim/world/override.js';

const MAX_SEEDS = 20;

t.test('Durable simulator: detects a consumer that recovers from a position that a restore has lost', async (t) => {
  const hideUnknownPositions = ({ subscriptions }) =>
    override(subscriptions, 'subscribe', (subscribe) => (subscriber, channel, done, options) => {
      const report = (outcome) =>
        done(
          outcome.history?.isPositionUnknown
            ? { ...outcome, history: { ...outcome.history, recovered: true } }
            : outcome,
        );
      subscribe(subscriber, channel, report, options);
    });
  const invariants: string[] = [];
  for (let seed = 1; seed <= MAX_SEEDS && invariants.length === 0; seed++) {
    const sim = new DurableSimulation(drawDurableScenario(seed, { profile: 'restores', nodes: 3, consumers: true }));
    override(sim.cluster, 'onStart', (onStart) => (node) => {
      onStart(node);
      hideUnknownPositions(node.mesh);
    });
    invariants.push(...sim.run().violations.map(({ invariant }) => invariant));
  }
  t.match(invariants[0], /^committed (messages survive|offsets are final)$/);
});
