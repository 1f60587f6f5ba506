/** Runs regression seeds with their profile selected, so that new workloads do not change them. */
import { runSeed } from '../../src/sim/run-seeds.js';
import { drawSwarm, type SwarmChoice } from '../../src/sim/scenario/swarm.js';

export const recorded = (seed: number, choice: SwarmChoice) => ({
  ...choice,
  profile: drawSwarm(seed, choice).profile,
});

export const runRecordedSeed = (seed: number, choice: SwarmChoice) => runSeed(seed, recorded(seed, choice));
