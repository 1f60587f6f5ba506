/** Draws the `node.role` of each site. */
import { SeededRandom } from '../world/random.js';

export interface RoleShape {
  /** The indexes of the sites that have the gateway role, unless they have a disk. */
  readonly gateways: readonly number[];
}

const MAX_SITES = 64;

/** Uses a separate random stream so that it does not affect a seed's other draws. */
export function drawRoles(seed: number): RoleShape {
  const random = new SeededRandom(seed, 'roles');
  const share = random.between(0.2, 0.8);
  return {
    gateways: Array.from({ length: MAX_SITES }, (_, i) => i).filter(() => random.chance(share)),
  };
}
