/** Draws the workload with idempotency keys. It uses separate random streams, so it does not affect a seed's other draws. */
import { BATCH_LOOKUP, RETRY_KEYS } from '../../core/features.js';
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
  /** The probability that a process treats retry keys as ordinary keys, like release 0.11.0. */
  readonly olderShare: number;
  /** The probability that a process has no batch lookups, like release 0.13.0. */
  readonly unbatchedShare: number;
}

export function drawKeys(seed: number): KeyShape {
  const random = new SeededRandom(seed, 'key shape');
  return {
    channels: random.integer(2, 30),
    callMs: random.logUniform(10, 80),
    retryKeyShare: random.pick([0.5, 0.9, 1]),
    moveShare: random.between(0.1, 0.7),
    offlineShare: random.between(0, 0.7),
    olderShare: random.chance(0.3) ? random.between(0.1, 0.5) : 0,
    unbatchedShare: random.chance(0.3) ? random.between(0.1, 0.7) : 0,
  };
}

/** Returns the features for retry keys that the process with this sequence number does not support. */
export function missingKeyFeatures(seed: number, process: number, shape: KeyShape | undefined): string[] {
  if (shape === undefined) return [];
  const random = new SeededRandom(seed, `retry key support ${process}`);
  if (random.chance(shape.olderShare)) return [RETRY_KEYS, BATCH_LOOKUP];
  return random.chance(shape.unbatchedShare) ? [BATCH_LOOKUP] : [];
}
