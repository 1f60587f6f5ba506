/**
 * Draws the simulator, the workloads and the faults of a run from its seed. The fixed profiles combine only features
 * that someone has thought of combining, and most bugs need a combination that no one has.
 */

import {
  DURABLE_PROFILES,
  type DurableScenario,
  drawDurableScenario,
  drawFault,
  type FaultKind,
} from './durable/scenario.js';
import { type Faults, isHistory, isPresence, PROFILES, type Profile } from './scenario/fault-plan.js';
import { drawRingChanges } from './scenario/rings.js';
import { drawSwarm, type Swarm } from './scenario/swarm.js';
import { SeededRandom } from './world/random.js';

export type Mix =
  { readonly kind: 'memory'; readonly swarm: Swarm } | { readonly kind: 'durable'; readonly scenario: DurableScenario };

/** A run of `large` takes as long as hundreds of others. Churn is listed again because it finds the most bugs. */
const MEMORY_PROFILES: readonly Profile[] = [
  ...PROFILES.filter((name) => name !== 'large' && name !== 'burst'),
  'history-churn',
];
/** A burst is expensive too, so it is drawn less often than the other profiles. */
const BURST_SHARE = 0.01;

/** The faults that can be added to any profile in memory, each with its shortest mean interval in milliseconds. */
const MEMORY_FAULTS = {
  reset: 300,
  oneWay: 600,
  clog: 600,
  stall: 500,
  crash: 1000,
  vanish: 2000,
  accuse: 600,
  roll: 1500,
  partition: 2000,
  flap: 800,
  restart: 300,
} as const satisfies Partial<Faults>;

/** The faults that can be added to any durable profile without exceeding the guarantees. */
const DURABLE_FAULTS: readonly FaultKind[] = [
  'crash',
  'powerLoss',
  'pause',
  'partition',
  'cut',
  'reset',
  'accuse',
  'leave',
  'slowDisk',
];

const MAX_ADDED_FAULTS = 3;
/** The share of runs in which the processes have different ring settings. */
const RING_SHARE = 0.15;

export function drawMix(seed: number): Mix {
  const random = new SeededRandom(seed, 'mix');
  const hasRings = new SeededRandom(seed, 'ring mix').chance(RING_SHARE);
  const ringsFor = (kind: Mix['kind']) => hasRings && { rings: drawRingChanges(seed, kind) };
  return random.chance(0.5)
    ? { kind: 'durable', scenario: { ...drawDurableMix(seed, random), ...ringsFor('durable') } }
    : { kind: 'memory', swarm: { ...drawMemoryMix(seed, random), ...ringsFor('memory') } };
}

function drawMemoryMix(seed: number, random: SeededRandom): Swarm {
  if (new SeededRandom(seed, 'burst mix').chance(BURST_SHARE)) return drawSwarm(seed, { profile: 'burst' });
  const profile = random.pick(MEMORY_PROFILES);
  const swarm = drawSwarm(seed, {
    profile,
    hasVariations: true,
    history: random.chance(0.5) || isHistory(profile),
    presence: random.chance(0.4) || isPresence(profile),
    patterns: random.chance(0.5),
    maps: random.chance(0.3),
    zones: random.chance(0.3),
    gateways: random.chance(0.3),
    keys: random.chance(0.4),
  });
  if (swarm.lossless) return swarm;
  const added = random
    .shuffle(Object.entries(MEMORY_FAULTS))
    .slice(0, random.integer(0, MAX_ADDED_FAULTS))
    .map(([kind, shortestMs]) => [kind, shortestMs * random.logUniform(1, 4)]);
  return { ...swarm, faults: { ...swarm.faults, ...Object.fromEntries(added) } };
}

function drawDurableMix(seed: number, random: SeededRandom): DurableScenario {
  const profile = random.pick(DURABLE_PROFILES);
  // A workload that is not requested here can still be one that the profile needs.
  const maybe = (share: number): true | undefined => random.chance(share) || undefined;
  const scenario = drawDurableScenario(seed, {
    profile,
    hasVariations: true,
    consumers: maybe(0.3),
    streams: maybe(0.2),
    presence: maybe(0.25),
    forwarding: maybe(0.2),
    erasure: maybe(0.2),
    maps: maybe(0.25),
  });
  // The `reverted` profile has a fixed sequence of faults.
  if (profile === 'reverted') return scenario;
  const faults = [...scenario.faults];
  for (let left = random.integer(0, MAX_ADDED_FAULTS); left > 0; left--)
    faults.splice(random.integer(0, faults.length), 0, drawFault(random, random.pick(DURABLE_FAULTS)));
  return { ...scenario, faults };
}
