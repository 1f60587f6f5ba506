/** The baseline scenario that scripted tests and benchmarks start from. */
import { NO_FAULTS } from './fault-plan.js';
import type { Swarm } from './swarm.js';
import type { Load } from './workloads.js';

/** Returns a scenario with a fast network and no faults or workload, as a base for scripted tests and benchmarks. */
export function quietSwarm(overrides: Partial<Swarm> = {}): Swarm {
  return {
    seed: 1,
    profile: 'calm',
    nodes: 3,
    spare: 0,
    together: false,
    latency: { minMs: 1, jitterMs: 0, slowShare: 0, slowMs: 0, spread: 1 },
    laneBatches: 10_000,
    turns: { longShare: 0, spanMs: 0, timersFirst: false },
    slowestClock: 1,
    fastestClock: 1,
    tuning: {},
    activeMs: 0,
    faults: NO_FAULTS,
    load: { ...NO_LOAD },
    history: null,
    presence: null,
    lossless: false,
    checksRules: false,
    ...overrides,
  };
}

const NO_LOAD: Load = {
  channels: 4,
  subscribers: 3,
  churnMs: 1e12,
  publishMs: 1e12,
  burst: 1,
  hot: 0,
  hotMs: 1e12,
  degradedShare: 0,
  brokenShare: 0,
  maxPayload: 8,
  patterns: [],
  patternChurnMs: 1e12,
};
