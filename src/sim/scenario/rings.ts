/** Gives the processes of a run different `cluster.ring` settings, as rollouts and mistakes do. */
import type { RingShape } from '../../core/peers/ring.js';
import { SeededRandom } from '../world/random.js';

export interface RingChanges {
  /** The intended setting changes whenever this many processes have started. */
  readonly period: number;
  /** The probability that a process has another setting than the intended one. */
  readonly mistakeShare: number;
  readonly minReplicas: number;
}

/** Uses a separate random stream so that it does not affect a seed's other draws. */
export function drawRingChanges(seed: number, kind: 'memory' | 'durable'): RingChanges {
  const random = new SeededRandom(seed, 'rings');
  return {
    period: random.integer(3, 12),
    mistakeShare: random.between(0, 0.4),
    // Durable channels need two replicas, because a single one does not survive a lost disk.
    minReplicas: kind === 'memory' ? 1 : 2,
  };
}

/** Returns the setting of the process with this sequence number. */
export function ringOfProcess(seed: number, process: number, changes: RingChanges): RingShape {
  const own = new SeededRandom(seed, `ring of process ${process}`);
  const intended = new SeededRandom(seed, `ring of period ${Math.floor(process / changes.period)}`);
  const random = own.chance(changes.mistakeShare) ? own : intended;
  return { replicateAllUpTo: random.pick([0, 4, 8, 16]), replicas: random.integer(changes.minReplicas, 5) };
}
