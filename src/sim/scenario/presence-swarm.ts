/** What a seed means for channels with presence: how many there are, and what their clients do. */
import type { Tuning } from '../../core/mesh-options.js';
import { SeededRandom } from '../world/random.js';
import { isPresence, type Profile } from './fault-plan.js';
import type { PresenceShape } from './workload-types.js';

export function drawPresence(seed: number): PresenceShape {
  const random = new SeededRandom(seed, 'presence shape');
  return {
    channels: random.whole(1, 3),
    people: random.chance(0.3) ? random.whole(15, 40) : random.whole(2, 10),
    watchers: random.whole(1, 5),
    stayMs: random.scaled(50, 4000),
    awayMs: random.scaled(20, 3000),
    hooks: random.chance(0.7),
    passiveWatchers: random.chance(0.7),
    hookMs: random.chance(0.5) ? 2000 : 50,
  };
}

export function drawPresenceTuning(seed: number, profile: Profile): Partial<Tuning> {
  if (!isPresence(profile)) return {};
  const random = new SeededRandom(seed, 'presence tuning');
  return {
    presenceGraceMs: random.chance(0.3) ? random.scaled(20, 2000) : 0,
    ...(random.chance(0.15) ? { presenceChangesUpTo: random.whole(1, 5) } : {}),
  };
}
