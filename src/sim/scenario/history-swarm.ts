/** What a seed means for channels with history: how many there are, what their clients do, and what goes wrong in the profiles for that. */
import type { Tuning } from '../../core/mesh-options.js';
import { SeededRandom } from '../world/random.js';
import { isHistory, type Profile } from './fault-plan.js';
import type { HistoryShape, Load, Patterns } from './workload-types.js';

export function drawHistory(seed: number, profile: Profile, nodes: number): HistoryShape {
  const random = new SeededRandom(seed, 'history shape');
  const small = profile === 'history-small';
  const keys = profile === 'history-keys';
  // Whoever was away comes back to a channel on which nothing has happened but that.
  const removed = profile === 'history-removed';
  return {
    channels: random.whole(1, 5),
    size: small ? random.whole(1, 8) : random.whole(20, 300),
    ttlMs: small && random.chance(0.5) ? random.scaled(200, 3000) : 300_000,
    roamers: random.whole(2, 8),
    stayMs: random.scaled(100, 4000),
    awayMs: random.scaled(50, 3000),
    publishMs: random.scaled(3, 150) * Math.max(1, nodes / 8) * (removed ? 5 : 1),
    burst: random.chance(0.6) ? 1 : random.whole(2, 8),
    keyShare: keys ? 0.8 : random.chance(0.3) ? 0.3 : 0,
    twiceShare: keys ? 0.4 : 0.1,
    maxPayload: random.chance(0.7) ? 8 : 2000,
    removeMs: removed ? random.scaled(50, 2000) : 0,
  };
}

export function drawHistoryTuning(seed: number, profile: Profile): Partial<Tuning> {
  if (!isHistory(profile)) return {};
  const random = new SeededRandom(seed, 'history tuning');
  const small = profile === 'history-small';
  return {
    replicas: random.chance(0.7) ? 3 : 2,
    ...(small && random.chance(0.6) ? { historyBytes: random.whole(2000, 20_000), historyQueueBytes: 50_000 } : {}),
    ...(small && random.chance(0.5) ? { historyHeld: random.whole(2, 20) } : {}),
    ...(small && random.chance(0.3) ? { historyMetaTtlMs: random.scaled(500, 5000) } : {}),
    ...(random.chance(0.2) ? { historyCopies: 1 } : {}),
    ...(random.chance(0.5) ? { historyAwakeMs: random.whole(0, 100), historyCompressMs: random.whole(0, 100) } : {}),
    ...(small && random.chance(0.5) ? { historyRecent: 0 } : {}),
  };
}

/** A little of everything else: the channels with history are the load. */
export function besideHistory(random: SeededRandom): Omit<Load, keyof Patterns> {
  return {
    channels: 2,
    subscribers: 1,
    churnMs: random.scaled(300, 2000),
    publishMs: random.scaled(300, 2000),
    burst: 1,
    hot: 0,
    hotMs: 1000,
    degradedShare: 0,
    brokenShare: 0,
    maxPayload: 8,
  };
}
