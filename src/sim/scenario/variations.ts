/** Varies a scenario with history or presence. It draws from a separate random stream, so the faults do not change. */
import { DEFAULTS } from '../../core/mesh-options.js';
import { SeededRandom } from '../world/random.js';
import type { Swarm } from './swarm.js';

export function withVariations(swarm: Swarm): Swarm {
  const { seed, history, presence, lossless } = swarm;
  if (history === null && presence === null) return swarm;
  const random = new SeededRandom(seed, 'variations');
  // The routing profiles prefer few owners, but most clusters keep the default number of replicas.
  const tuning = { ...swarm.tuning, ...(random.chance(0.7) && { replicas: DEFAULTS.replicas }) };
  const [hasErasure, hasAdmission, hasPartialReplies] = [0.4, 0.25, lossless ? 0 : 0.3].map((share) =>
    random.chance(share),
  );
  return {
    ...swarm,
    // A replay is split if it has more than `historyHeld` messages.
    tuning: hasPartialReplies ? { ...tuning, historyHeld: random.integer(2, 20) } : tuning,
    history: history && { ...history, hasErasure, hasAdmission, hasPartialReplies },
  };
}
