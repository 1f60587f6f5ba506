/** Adds maps to a scenario. Everything is drawn from separate random streams, so scenarios without maps do not change. */
import { drawMaps } from '../maps/shape.js';
import { SeededRandom } from '../world/random.js';
import type { Profile } from './fault-plan.js';
import type { Swarm } from './swarm.js';

const MAP_PROFILES: readonly Profile[] = ['history', 'history', 'history-split', 'history-split', 'history-small'];

export function drawMapProfile(seed: number): Profile {
  return new SeededRandom(seed, 'map profile').pick([...MAP_PROFILES, 'rolling']);
}

export function withMaps(swarm: Swarm): Swarm {
  const { seed, tuning, faults, lossless, activeMs } = swarm;
  const random = new SeededRandom(seed, 'map swarm');
  const drawn = drawMaps(seed, false);
  // A log in memory keeps eight epochs, so some runs replace the first map's leader more often than that.
  const leader = random.chance(0.35) && !lossless ? random.logUniform(300, 1000) : 0;
  const expiry = random.chance(0.2) && !lossless ? { historyMetaTtlMs: random.logUniform(500, 3000) } : {};
  const maxPayload = Math.min(drawn.maxPayload, Math.ceil((tuning.historyBytes ?? Number.POSITIVE_INFINITY) / 20));
  return {
    ...swarm,
    maps: { ...drawn, maxPayload, ...(lossless && { evictMs: 0 }) },
    tuning: { ...expiry, ...tuning },
    faults: { ...faults, leader },
    activeMs: leader > 0 ? 2 * activeMs : activeMs,
  };
}
