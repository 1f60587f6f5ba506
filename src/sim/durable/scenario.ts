/**
 * Draws the scenario for a seed of `lumesh sim --durable`. A scenario has a small workload and a short list of faults,
 * most of which are aimed at a window of the protocol, so that a seed is cheap and still reaches rare states.
 */

import type { Tuning } from '../../core/mesh-options.js';
import type { LatencyShape } from '../world/network.js';
import { SeededRandom } from '../world/random.js';
import type { TurnShape } from '../world/sim-node.js';

/**
 * - `power`: crashes and power losses.
 * - `splits`: partitions and pauses, with some crashes.
 * - `membership`: joins and leaves, also during partitions.
 * - `disks`: disk faults within the guarantee.
 * - `stragglers`: power losses after which some replicas of a channel return late.
 * - `transfers`: power losses while a small cluster moves its channels to new nodes with slow disks.
 * - `mistakes`: wrong clocks, outdated rules, slow disks, and nodes without a data directory.
 * - `upgrade`: nodes start with the protocol of release 0.4.0, and each restart upgrades one.
 * - `reverted`: a disk is reverted while the cluster depends on it (reverted-disk.ts).
 * - `mixed`: a random selection of all faults within the guarantee.
 * - `disaster`: more lost disks than the guarantee covers. Channels must wait until an operator forgets the nodes.
 */
export const DURABLE_PROFILES = [
  'power',
  'splits',
  'membership',
  'disks',
  'stragglers',
  'transfers',
  'mistakes',
  'upgrade',
  'reverted',
  'mixed',
  'disaster',
] as const;
export type DurableProfile = (typeof DURABLE_PROFILES)[number];

const PROCESS_FAULTS = ['crash', 'powerLoss', 'stragglers', 'pause', 'restart'] as const;
const NETWORK_FAULTS = ['partition', 'cut', 'reset', 'accuse'] as const;
const MEMBERSHIP_FAULTS = ['join', 'leave', 'shutdown'] as const;
const DISK_FAULTS = ['loseDisk', 'staleDisk', 'slowDisk', 'failSync', 'fullDisk', 'slowSyncs'] as const;
const MISTAKES = ['clockStep', 'wrongRules', 'gateway'] as const;
const COVERED_FAULTS = [
  ...PROCESS_FAULTS,
  ...NETWORK_FAULTS,
  ...MEMBERSHIP_FAULTS,
  ...DISK_FAULTS,
  ...MISTAKES,
] as const;
export type FaultKind = (typeof COVERED_FAULTS)[number] | 'disaster' | 'forget' | 'forgottenReturns';

/** The faults of each profile. A kind that is listed twice is drawn twice as often. */
const FAULTS_OF: Readonly<Record<Exclude<DurableProfile, 'mixed'>, readonly FaultKind[]>> = {
  power: ['crash', 'crash', 'powerLoss', 'powerLoss', 'pause', 'restart', 'slowDisk'],
  splits: ['partition', 'partition', 'cut', 'pause', 'reset', 'accuse', 'crash', 'powerLoss'],
  membership: ['join', 'join', 'leave', 'leave', 'shutdown', 'partition', 'crash', 'powerLoss', 'restart'],
  disks: [...DISK_FAULTS, 'loseDisk', 'loseDisk', 'staleDisk', 'powerLoss', 'crash', 'join', 'partition'],
  stragglers: ['stragglers', 'stragglers', 'stragglers', 'loseDisk', 'crash'],
  transfers: ['join', 'leave', 'powerLoss', 'loseDisk'],
  mistakes: [...MISTAKES, ...MISTAKES, 'slowSyncs', 'crash', 'powerLoss', 'restart', 'partition', 'leave'],
  upgrade: ['leave', 'leave', 'crash', 'crash', 'restart', 'powerLoss', 'join', 'partition', 'loseDisk'],
  reverted: ['crash'],
  disaster: ['forget', 'forgottenReturns', 'crash', 'powerLoss', 'restart', 'join', 'leave', 'loseDisk'],
};

/**
 * The moment at which a fault strikes:
 * - `timer`: after its delay.
 * - `entry`: while a disk syncs a message.
 * - `roster`: while a disk syncs a roster.
 * - `transfer`: while a disk syncs or removes a replica.
 */
export type FaultWindow = 'timer' | 'entry' | 'roster' | 'transfer';

export interface PlannedFault {
  readonly kind: FaultKind;
  readonly window: FaultWindow;
  /** The time since the previous fault. For a window other than `timer`, it is the longest wait for that window. */
  readonly delayMs: number;
}

export interface DurableChannel {
  readonly name: string;
  readonly size: number;
  readonly ttlMs: number;
  readonly isPurged: boolean;
  /** If true, a few messages fill a frame, so a transfer of the channel takes several frames. */
  readonly isLarge: boolean;
}

export interface DurableLoad {
  /** The mean intervals between publishes, reads and purges. 0 disables the operation. */
  readonly publishMs: number;
  readonly readMs: number;
  readonly purgeMs: number;
  /** The fraction of publishes that have an idempotency key. */
  readonly keyShare: number;
  readonly subscribers: number;
  /** The mean time for which a subscriber stays connected. */
  readonly stayMs: number;
}

export interface DurableScenario {
  readonly seed: number;
  readonly profile: DurableProfile;
  /** The number of nodes that start the cluster, and of those that may join later. */
  readonly nodes: number;
  readonly spare: number;
  /** The zone of each site, by its index. */
  readonly zones: readonly string[];
  readonly coldStartMs: number;
  /** The typical duration of a sync. */
  readonly syncMs: number;
  readonly latency: LatencyShape;
  readonly turns: TurnShape;
  /** The lowest clock rate. The highest is 1. */
  readonly slowestClock: number;
  readonly tuning: Partial<Tuning>;
  readonly channels: readonly DurableChannel[];
  readonly load: DurableLoad;
  readonly faults: readonly PlannedFault[];
  /** Adds the workload of named consumers. */
  readonly hasConsumers?: boolean;
}

export interface DurableChoice {
  readonly nodes?: number;
  readonly profile?: DurableProfile;
  readonly consumers?: boolean;
}

const MAX_SITES = 7;
const HOUR_MS = 3_600_000;

/** Short timeouts, because the cost of a seed grows with its virtual time. */
const FAST_TUNING = {
  profile: 'local',
  beginAlone: 'always',
  seedsRefusedMs: 300,
  seedsUnreachableMs: 1000,
  redialMaxMs: 1000,
  handshakeMs: 2000,
  healMs: 500,
  relayAfterMs: 1000,
  subscribeTimeoutMs: 3000,
  leaveStepMs: 1500,
  slowDiskWaitMs: 1000,
} as const satisfies Partial<Tuning>;

export function drawDurableScenario(seed: number, choice: DurableChoice = {}): DurableScenario {
  const random = new SeededRandom(seed, 'durable scenario');
  const drawnProfile = random.pick([...DURABLE_PROFILES, 'mixed'] as const);
  const profile = choice.profile ?? drawnProfile;
  const drawnNodes = random.pick([1, 2, 3, 3, 3, 3, 3, 3, 4, 4, 4, 5, 5, 6, 7]);
  const usualNodes = profile === 'transfers' ? 2 + (drawnNodes % 2) : drawnNodes;
  const nodes = profile === 'reverted' ? 3 : (choice.nodes ?? usualNodes);
  const faults = profile === 'reverted' ? [] : drawFaults(random, profile);
  const joins = faults.filter(({ kind }) => kind === 'join').length;
  const minMs = random.logUniform(0.1, 5);
  const expiresStreams = random.chance(0.15) && profile !== 'reverted';
  const channels = drawChannels(random);
  return {
    seed,
    profile,
    nodes,
    spare: Math.max(
      0,
      Math.min(MAX_SITES - nodes, profile === 'transfers' ? MAX_SITES : joins + random.below(joins + 1)),
    ),
    zones: drawZones(random),
    // A stale disk is covered only if the other nodes return while the cluster waits for them.
    coldStartMs: faults.some(({ kind }) => kind === 'staleDisk') ? 6000 : random.logUniform(100, 3000),
    syncMs: random.logUniform(0.2, 20),
    latency: {
      minMs,
      jitterMs: minMs * random.logUniform(0.1, 2),
      slowShare: random.chance(0.2) ? 0.02 : 0,
      slowMs: 80,
      spread: random.chance(0.5) ? 1 : 4,
    },
    turns: {
      longShare: random.chance(0.3) ? 0.5 : 0,
      spanMs: random.logUniform(0.1, 5),
      timersFirst: random.chance(0.5),
    },
    slowestClock: random.chance(0.5) ? 1 : 0.92,
    tuning: { ...FAST_TUNING, ...drawTuning(random, profile), ...(expiresStreams ? { historyMetaTtlMs: 1000 } : {}) },
    // The checks of the `reverted` profile expect every message to be retained.
    channels: profile === 'reverted' ? channels.map((one) => ({ ...one, size: 100, ttlMs: HOUR_MS })) : channels,
    load: {
      publishMs: random.logUniform(80, 500),
      readMs: random.logUniform(300, 1500),
      purgeMs: random.logUniform(500, 4000),
      keyShare: random.pick([0, 0.3, 0.8]),
      subscribers: random.integer(expiresStreams ? 0 : 1, 3),
      stayMs: random.logUniform(500, 8000),
    },
    faults,
    hasConsumers: choice.consumers,
  };
}

function ownZones(): string[] {
  return Array.from({ length: MAX_SITES }, (_, i) => `host${i + 1}`);
}

function drawZones(random: SeededRandom): string[] {
  const count = random.pick([0, 0, 2, 3]);
  return ownZones().map((own) => (count === 0 ? own : `z${random.integer(1, count)}`));
}

function drawTuning(random: SeededRandom, profile: DurableProfile): Partial<Tuning> {
  return {
    replicateAllUpTo: random.pick([0, 8]),
    // With two replicas, a few nodes suffice for a channel to lose or change all of them.
    replicas: random.pick(profile === 'stragglers' || profile === 'transfers' ? [2, 2, 2, 3] : [2, 3, 3, 3]),
    walkChannels: random.pick([1, 2000, 2000]),
    historyCopies: random.pick([1, 256, 256]),
    durableCacheChannels: random.pick([1, 2, 4]),
    // With one byte, every committed entry that a replica lacks is copied after its channel has resumed.
    durableInlineBytes: random.pick([1, 1, 131_072]),
    historyRecent: random.pick([1, 100]),
    historyAwakeMs: random.pick([50, 1000]),
    historyCompressMs: random.pick([500, 10_000, 10_000]),
    // With a short window, only the stored entries recognize a repeated key.
    idempotencyWindowMs: random.pick([100, 300_000]),
  };
}

function drawChannels(random: SeededRandom): DurableChannel[] {
  const hasLarge = random.chance(0.05);
  // The names vary so that the channels land on different parts of the ring.
  const prefix = random.below(1000);
  return Array.from({ length: random.integer(1, hasLarge ? 2 : 4) }, (_, i) => {
    const isLarge = hasLarge && i === 0;
    return {
      name: `d${prefix}.${i}`,
      size: isLarge ? 4 : random.pick([1, 3, 8, 50]),
      ttlMs: random.chance(0.25) ? Math.round(random.logUniform(300, 8000)) : HOUR_MS,
      isPurged: random.chance(0.3),
      isLarge,
    };
  });
}

function drawFaults(random: SeededRandom, profile: DurableProfile): PlannedFault[] {
  const kinds =
    profile === 'mixed' ? random.shuffle([...COVERED_FAULTS]).slice(0, random.integer(3, 9)) : FAULTS_OF[profile];
  const faults = Array.from({ length: random.integer(2, 9) }, () => drawFault(random, random.pick(kinds)));
  if (profile === 'transfers')
    faults.splice(
      0,
      5,
      { kind: 'join', window: 'timer', delayMs: 1000 },
      { kind: 'powerLoss', window: 'transfer', delayMs: 3000 },
    );
  if (profile === 'disaster') faults.splice(random.below(3), 0, drawFault(random, 'disaster'));
  return faults;
}

function drawFault(random: SeededRandom, kind: FaultKind): PlannedFault {
  const window = random.pick(['timer', 'timer', 'entry', 'roster', 'transfer'] as const);
  return { kind, window, delayMs: window === 'timer' ? random.logUniform(20, 3000) : random.between(500, 2500) };
}

/** Returns a scenario with a fast network and no faults or workload, as a base for scripted tests. */
export function quietScenario(overrides: Partial<DurableScenario> = {}): DurableScenario {
  return {
    seed: 1,
    profile: 'mixed',
    nodes: 3,
    spare: 0,
    zones: ownZones(),
    coldStartMs: 2000,
    syncMs: 2,
    latency: { minMs: 1, jitterMs: 0, slowShare: 0, slowMs: 0, spread: 1 },
    turns: { longShare: 0, spanMs: 0, timersFirst: false },
    slowestClock: 1,
    tuning: FAST_TUNING,
    channels: [{ name: 'orders', size: 100, ttlMs: HOUR_MS, isPurged: false, isLarge: false }],
    load: { publishMs: 0, readMs: 0, purgeMs: 0, keyShare: 0, subscribers: 0, stayMs: HOUR_MS },
    faults: [],
    ...overrides,
  };
}
