/** Draws the zones of a run, and decides which of its processes belong to a release without zones. */
import { SeededRandom } from '../world/random.js';

export interface ZoneShape {
  /** The zone of each site, by its index. The list repeats if there are more sites. */
  readonly names: readonly string[];
  /** The probability that a process does not support zones, so that restarts act as upgrades and rollbacks. */
  readonly olderShare: number;
}

/** Uses a separate random stream so that it does not affect a seed's other draws. */
export function drawZones(seed: number): ZoneShape {
  const random = new SeededRandom(seed, 'zones');
  const count = random.integer(2, 4);
  return {
    names: Array.from({ length: 16 }, () => `z${random.integer(1, count)}`),
    olderShare: random.chance(0.5) ? random.between(0.05, 0.3) : 0,
  };
}

/** Returns true if the process with this sequence number does not support zones. */
export function lacksZones(seed: number, process: number, shape: ZoneShape | undefined): boolean {
  return shape !== undefined && new SeededRandom(seed, `release ${process}`).chance(shape.olderShare);
}
