/** Draws the `node.role` of each site, and decides which processes belong to a release without that setting. */
import { SeededRandom } from '../world/random.js';

export interface RoleShape {
  /** The indexes of the sites that have the gateway role, unless they have a disk. */
  readonly gateways: readonly number[];
  /** The probability that a process does not support the role, so that restarts act as upgrades and rollbacks. */
  readonly olderShare: number;
}

const MAX_SITES = 64;

/** Uses a separate random stream so that it does not affect a seed's other draws. */
export function drawRoles(seed: number): RoleShape {
  const random = new SeededRandom(seed, 'roles');
  const share = random.between(0.2, 0.8);
  return {
    gateways: Array.from({ length: MAX_SITES }, (_, i) => i).filter(() => random.chance(share)),
    olderShare: random.chance(0.3) ? random.between(0.05, 0.3) : 0,
  };
}

/** Returns true if the process with this sequence number does not support the gateway role. */
export function lacksRoles(seed: number, process: number, shape: RoleShape | undefined): boolean {
  return shape !== undefined && new SeededRandom(seed, `role support ${process}`).chance(shape.olderShare);
}
