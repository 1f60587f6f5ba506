/** Runs a few seeds of each profile. `npm run test:long` runs thousands. */
import t from 'tap';
import { flagsOf, runSeed } from '../../../src/sim/run-seeds.js';
import type { Profile } from '../../../src/sim/scenario/fault-plan.js';
import { drawSwarm } from '../../../src/sim/scenario/swarm.js';
import { Simulation } from '../../../src/sim/simulation.js';

/**
 * Each entry has a profile and the number of consecutive seeds to run. Seed 1 is skipped because its
 * cluster is large and slow to simulate.
 */
const SEEDS: readonly (readonly [Profile, number])[] = [
  ['calm', 1],
  ['mixed', 6],
  ['races', 3],
  ['one-way', 3],
  ['four', 3],
  ['busy', 2],
  ['rolling', 3],
  ['slow', 3],
];

for (const [profile, count] of SEEDS) {
  t.test(`Simulation: all invariants hold in profile ${profile}`, async (t) => {
    let pairs = 0;
    const choice = { profile };
    for (let seed = 2; seed < 2 + count; seed++) {
      const outcome = runSeed(seed, choice);
      pairs += outcome.pairs;
      for (const { invariant, text } of outcome.violations.slice(0, 1))
        t.fail(`${invariant}: ${text}; to reproduce: lumesh sim --seed ${seed}${flagsOf(choice)}`);
    }
    t.ok(pairs > 0, 'the seeds had deliveries to check');
  });
}

t.test('Simulation: the trace hash is equal for the same seed and differs between seeds', async (t) => {
  const [first, again] = [1, 2].map(() => [1, 2, 3].map((seed) => runSeed(seed).hash));
  t.strictSame(again, first);
  t.equal(new Set(first).size, 3);
});

t.test('Simulation: all invariants hold after a year of uptime', async (t) => {
  for (const profile of ['mixed', 'races', 'history', 'presence'] as const) {
    const swarm = { ...drawSwarm(4, { profile }), uptimeMs: 31_536_000_000 };
    t.strictSame(new Simulation(swarm).run().violations, [], profile);
  }
});
