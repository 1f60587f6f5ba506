/** Draws the zones of a run. */
import { SeededRandom } from '../world/random.js';

export interface ZoneShape {
  /** The zone of each site, by its index. The list repeats if there are more sites. */
  readonly names: readonly string[];
}

/** Uses a separate random stream so that it does not affect a seed's other draws. */
export function drawZones(seed: number): ZoneShape {
  const random = new SeededRandom(seed, 'zones');
  const count = random.integer(2, 4);
  return {
    names: Array.from({ length: 16 }, () => `z${random.integer(1, count)}`),
  };
}
