/** The delays between repeated attempts. */

const FACTOR = 1.25;
const MAX_TICKS = 16;

/** Returns `firstMs` after the first failure, and twice as much after each further one, up to `maxMs`. */
export const exponentialBackoff = (failures: number, firstMs: number, maxMs: number): number =>
  Math.min(maxMs, firstMs * 2 ** (failures - 1));

/**
 * Returns how many timer ticks a request waits after this many failed attempts. The wait grows slowly, because most refusals
 * come from a change of the leader that ends within a few ticks.
 */
export const backoffTicks = (attempts: number): number => Math.min(MAX_TICKS, Math.floor(FACTOR ** attempts));
