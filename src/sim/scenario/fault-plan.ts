/** Defines the fault kinds and draws their frequencies for a seed. world/faults.ts injects the faults. */

import { SeededRandom } from '../world/random.js';

export const PROFILES = [
  'mixed',
  'one-way',
  'four',
  'busy',
  'races',
  'flaps',
  'rolling',
  'calm',
  'large',
  'strangers',
  'slow',
  'burst',
  // History profiles: crashes; partitions and false death notices; small limits; idempotency keys and retries;
  // partitions during purges; several restarts per second.
  'history',
  'history-split',
  'history-small',
  'history-keys',
  'history-removed',
  'history-churn',
  // The first presence profile has crashes. The second has partitions and nodes that are wrongly declared dead.
  'presence',
  'presence-split',
] as const;
export type Profile = (typeof PROFILES)[number];

/** The mean interval between faults of each kind, in milliseconds. 0 disables the fault. */
export interface Faults {
  readonly reset: number;
  readonly oneWay: number;
  readonly clog: number;
  readonly stall: number;
  readonly crash: number;
  readonly vanish: number;
  readonly accuse: number;
  readonly join: number;
  readonly roll: number;
  readonly partition: number;
  readonly flap: number;
  /** A firewall blocks new connections in one direction. */
  readonly wall: number;
  /** DNS responses change and may be stale, partial or missing. If 0, seeds are plain addresses. */
  readonly names: number;
  /** One or both lanes of a route become permanently slow. */
  readonly slow: number;
  /** A node's event loop becomes permanently busy. */
  readonly busy: number;
  /** A running node's address changes. */
  readonly move: number;
  /** The leader of the first map is delayed or restarts. */
  readonly leader?: number;
  /** A node leaves or crashes and soon starts again, whether or not earlier restarts have finished. */
  readonly restart?: number;
}

export const NO_FAULTS: Faults = {
  reset: 0,
  oneWay: 0,
  clog: 0,
  stall: 0,
  crash: 0,
  vanish: 0,
  accuse: 0,
  join: 0,
  roll: 0,
  partition: 0,
  flap: 0,
  wall: 0,
  names: 0,
  slow: 0,
  busy: 0,
  move: 0,
};

export function drawFaults(
  random: SeededRandom,
  profile: Profile,
  nodes: number,
  flap: number,
  discovery: Pick<Faults, 'wall' | 'names'>,
): Faults {
  const baseMs = random.logUniform(300, 4000);
  const draw = (share: number, slower = 1): number =>
    random.chance(share) ? slower * baseMs * random.logUniform(0.5, 3) : 0;
  const drawn: Faults = {
    reset: draw(0.6),
    oneWay: draw(0.25),
    clog: draw(0.3),
    stall: draw(0.25),
    crash: draw(0.35, 2),
    vanish: draw(0.15, 4),
    accuse: draw(0.3, 2),
    join: draw(0.4, 3),
    roll: draw(0.2, 3),
    partition: draw(0.2, 4),
    flap,
    ...discovery,
    slow: 0,
    busy: 0,
    move: 0,
  };
  if (profile === 'calm') return NO_FAULTS;
  if (profile === 'rolling') return { ...NO_FAULTS, roll: 1500 + baseMs / 2, join: drawn.join };
  if (profile === 'one-way')
    return { ...NO_FAULTS, ...discovery, oneWay: baseMs, accuse: drawn.accuse, reset: drawn.reset };
  if (profile === 'races') return { ...raceFaults(random), ...discovery, flap: flap / 4 };
  if (profile === 'flaps') return { ...NO_FAULTS, flap: FLAP_MS };
  if (profile === 'strangers')
    return { ...NO_FAULTS, ...splitClusterFaults(random), reset: drawn.reset, crash: drawn.crash, roll: drawn.roll };
  if (profile === 'history-churn')
    return { ...NO_FAULTS, restart: random.between(100, 500), reset: drawn.reset / 8, clog: drawn.clog };
  if (usesHistoryOrPresence(profile)) return historyFaults(profile, drawn, baseMs);
  if (profile === 'slow') return { ...slowness(random), reset: drawn.reset, crash: drawn.crash, join: drawn.join };
  if (profile === 'busy') return { ...NO_FAULTS, reset: baseMs, accuse: drawn.accuse, clog: drawn.clog };
  if (profile === 'large') return { ...NO_FAULTS, reset: 500, crash: 3000 };
  if (nodes === 1) return NO_FAULTS;
  return drawn;
}

/**
 * Long enough for the cluster to stabilize between flaps, and short enough that some seeds deliver a death notice
 * during a handshake.
 */
const FLAP_MS = 400;

/**
 * Short one-way outages, false death notices and joins, so that each membership update reaches the nodes at different
 * times.
 */
function raceFaults(random: SeededRandom): Faults {
  return {
    ...NO_FAULTS,
    oneWay: random.logUniform(30, 300),
    reset: random.chance(0.5) ? random.logUniform(100, 1000) : 0,
    accuse: random.chance(0.7) ? random.logUniform(200, 1500) : 0,
    join: random.chance(0.4) ? random.logUniform(500, 3000) : 0,
    crash: random.chance(0.3) ? random.logUniform(700, 3000) : 0,
    roll: random.chance(0.2) ? 2000 : 0,
  };
}

export function drawFlap(seed: number): number {
  const random = new SeededRandom(seed, 'flap');
  return random.chance(0.3) ? random.logUniform(800, 6000) : 0;
}

export function drawDiscoveryFaults(seed: number): Pick<Faults, 'wall' | 'names'> {
  const random = new SeededRandom(seed, 'meeting');
  const wall = random.chance(0.2) ? random.logUniform(500, 4000) : 0;
  return { wall, names: random.chance(0.2) ? random.logUniform(300, 4000) : 0 };
}

/** Unreliable DNS and one-way firewalls, which produce several clusters that must merge. */
function splitClusterFaults(random: SeededRandom): Pick<Faults, 'wall' | 'names' | 'join'> {
  return {
    names: random.logUniform(300, 3000),
    wall: random.chance(0.5) ? random.logUniform(500, 3000) : 0,
    join: random.logUniform(500, 3000),
  };
}

/**
 * Draws the interval between address changes. Requires aliased seed addresses, which remain reachable after a change.
 */
export function drawMoves(seed: number): number {
  const random = new SeededRandom(seed, 'moves');
  return random.chance(0.5) ? random.logUniform(1000, 10_000) : 0;
}

/** Slow routes and busy nodes, which last until the faults stop. */
function slowness(random: SeededRandom): Faults {
  const [slow, busy] = [random.logUniform(300, 4000), random.logUniform(1000, 8000)];
  const both = random.chance(0.4);
  const isSlow = both || random.chance(0.7);
  return { ...NO_FAULTS, slow: isSlow ? slow : 0, busy: both || !isSlow ? busy : 0 };
}

export function isHistory(profile: Profile): boolean {
  return profile.startsWith('history');
}
export function isPresence(profile: Profile): boolean {
  return profile.startsWith('presence');
}
/** Returns true if the profile's workload uses history or presence. */
export function usesHistoryOrPresence(profile: Profile): boolean {
  return isHistory(profile) || isPresence(profile);
}

/** Selects either crashes, joins and link resets, or partitions and false death notices. */
function historyFaults(profile: Profile, drawn: Faults, baseMs: number): Faults {
  const { crash, reset, oneWay, clog, join, roll, vanish, stall } = drawn;
  const split = {
    ...NO_FAULTS,
    partition: 2 * baseMs,
    accuse: baseMs,
    oneWay,
    clog,
    crash: crash || 2 * baseMs,
    reset,
  };
  if (profile === 'history-split') return split;
  // Only a run without crashes shows whether hooks converge after a partition.
  if (profile === 'presence-split') return { ...split, crash };
  if (profile === 'history-removed') return { ...split, join };
  return { ...NO_FAULTS, crash: 1.5 * baseMs, join, reset, roll, vanish, stall };
}
