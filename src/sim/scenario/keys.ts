/** Draws the workload with idempotency keys. It uses separate random streams, so it does not affect a seed's other draws. */
import { SeededRandom } from '../world/random.js';

export interface KeyShape {
  readonly channels: number;
  /** The mean interval between calls. */
  readonly callMs: number;
  /** The share of the calls that have a retry key. The others have an application's key. */
  readonly retryKeyShare: number;
  /** The probability that a channel's device moves during a call, and the probability that it then goes offline. */
  readonly moveShare: number;
  readonly offlineShare: number;
}

export function drawKeys(seed: number): KeyShape {
  const random = new SeededRandom(seed, 'key shape');
  return {
    channels: random.integer(2, 30),
    callMs: random.logUniform(10, 80),
    retryKeyShare: random.pick([0.5, 0.9, 1]),
    moveShare: random.between(0.1, 0.7),
    offlineShare: random.between(0, 0.7),
  };
}
