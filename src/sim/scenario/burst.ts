/** The `burst` profile: a node that needs lookups publishes to thousands of channels over links with limited bandwidth. */
import { SeededRandom } from '../world/random.js';
import type { Swarm } from './swarm.js';

/** All nodes are ready by this time, even at the longest round trip. */
const START_MS = 8000;

/** Turns a scenario without faults into a campaign with the default settings. */
export function withBurst(calm: Swarm, nodes?: number): Swarm {
  const random = new SeededRandom(calm.seed, 'burst');
  const hasGateway = random.chance(0.7);
  const size = nodes ?? (hasGateway ? 4 : 10);
  const roundTripMs = random.pick([2, 20, 150]);
  const framesPerMs = random.logUniform(3, 6);
  const site = size - 1;
  const campaign = { site, startMs: START_MS, calls: random.integer(8, 12), callMs: random.between(200, 300) };
  return {
    ...calm,
    profile: 'burst',
    nodes: size,
    roles: hasGateway ? { gateways: [site] } : calm.roles,
    latency: { minMs: roundTripMs / 2, jitterMs: 0, slowShare: 0, slowMs: 0, spread: 1, framesPerMs },
    tuning: { profile: roundTripMs > 100 ? 'wan' : 'lan' },
    activeMs: START_MS + 2000,
    load: { ...calm.load, channels: 40, churnMs: 300, publishMs: 2000, burst: 1, hot: 0, patterns: [], campaign },
  };
}
