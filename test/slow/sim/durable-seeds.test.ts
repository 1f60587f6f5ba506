/** Continues test/sim/durable-seeds.test.ts with the tests that take too long for `npm test`. */
import t from 'tap';
import { FORWARD } from '../../../src/core/features.js';
import { runDurableSeed } from '../../../src/sim/durable/run-seeds.js';
import { DURABLE_PROFILES, drawDurableScenario } from '../../../src/sim/durable/scenario.js';
import { DurableSimulation } from '../../../src/sim/durable/simulation.js';

t.test(
  'Durable simulation: no invariant is violated in any profile, and faults reach the protocol windows',
  async (t) => {
    const reached = new Set<string>();
    for (const [i, profile] of DURABLE_PROFILES.entries()) {
      const { violations, coverage } = runDurableSeed(i + 1, { profile });
      t.strictSame(violations, [], profile);
      for (const name of coverage.keys()) reached.add(name);
    }
    for (const name of ['faults between prepare and activation', 'faults during a transfer', 'unsynced batches lost'])
      t.ok(reached.has(name), name);
  },
);

t.test('Durable simulation: reports a current leader that sets no cursor while older nodes are running', async (t) => {
  const sim = new DurableSimulation(drawDurableScenario(1, { profile: 'power', nodes: 3, forwarding: true }));
  sim.cluster.sites[0].lacks = [FORWARD];
  const { onStart } = sim.cluster;
  sim.cluster.onStart = (node) => {
    onStart(node);
    node.mesh.consumers.forwarding.appended = () => {};
  };
  t.match(sim.run().violations, [{ text: /was not forwarded/ }]);
});
