/** Defines the workload parameters of a scenario, and draws the history and presence workloads and settings for a seed. */
import type { Tuning } from '../../core/mesh-options.js';
import { SeededRandom } from '../world/random.js';
import { isHistory, isPresence, type Profile } from './fault-plan.js';

export interface Load {
  readonly channels: number;
  readonly subscribers: number;
  /** The mean interval between subscription changes on one node. `publishMs` is the same for publishes. */
  readonly churnMs: number;
  readonly publishMs: number;
  /** The maximum number of publishes in one turn. */
  readonly burst: number;
  /** The number of node and channel pairs that publish every `hotMs` on average. */
  readonly hot: number;
  readonly hotMs: number;
  readonly degradedShare: number;
  readonly brokenShare: number;
  readonly maxPayload: number;
  /**
   * The patterns that clients subscribe to. `patternChurnMs` is the mean interval between pattern subscription changes
   * on one node.
   */
  readonly patterns: readonly string[];
  readonly patternChurnMs: number;
  readonly campaign?: Campaign;
}

/** One site broadcasts to channels that mostly have no subscriber. Half of the calls start at once, and the rest `callMs` apart. */
export interface Campaign {
  readonly site: number;
  readonly startMs: number;
  readonly calls: number;
  readonly callMs: number;
}

export type Patterns = Pick<Load, 'patterns' | 'patternChurnMs'>;

/** The parameters of the presence workload (presence-load.ts). */
export interface PresenceShape {
  readonly channels: number;
  /**
   * The number of clients that join, leave and reconnect to other nodes. `watchers` is the number that watch the member
   * list.
   */
  readonly people: number;
  readonly watchers: number;
  /** The mean interval between a client's actions. `awayMs` is the maximum time that it stays disconnected. */
  readonly stayMs: number;
  readonly awayMs: number;
  /** Whether the nodes have presence hooks. */
  readonly hooks: boolean;
  /** Every second watcher only applies events and never fetches the list again. */
  readonly passiveWatchers?: boolean;
  /** The longest time that hooks take for a batch. Slow hooks still have a backlog when a partition heals. */
  readonly hookMs?: number;
}

/** The parameters of the history workload (history-load.ts). */
export interface HistoryShape {
  readonly channels: number;
  readonly size: number;
  readonly ttlMs: number;
  /** The number of clients that subscribe, disconnect and recover. */
  readonly roamers: number;
  /** The mean time that a client stays on one node. `awayMs` is the maximum time that it stays disconnected. */
  readonly stayMs: number;
  readonly awayMs: number;
  /** The mean interval between publishes in the whole cluster. `burst` is the maximum number in one turn. */
  readonly publishMs: number;
  readonly burst: number;
  /**
   * The fraction of publishes that have an idempotency key. `twiceShare` is the fraction of those that are sent twice.
   */
  readonly keyShare: number;
  readonly twiceShare: number;
  readonly maxPayload: number;
  /** The mean interval between history purges. 0 disables purges. */
  readonly removeMs: number;
  /** Adds a channel with erasures and backward reads. */
  readonly hasErasure?: boolean;
  readonly hasAdmission?: boolean;
  /** The clients recover as those of Centrifugo do, which subscribe again after a reply with a part of the replay. */
  readonly hasPartialReplies?: boolean;
}

export function drawHistory(seed: number, profile: Profile, nodes: number): HistoryShape {
  const random = new SeededRandom(seed, 'history shape');
  const small = profile === 'history-small';
  const keys = profile === 'history-keys';
  // Publish less often, so that a returning client often finds that a purge was the only change.
  const removed = profile === 'history-removed';
  return {
    channels: random.integer(1, 5),
    size: small ? random.integer(1, 8) : random.integer(20, 300),
    ttlMs: small && random.chance(0.5) ? random.logUniform(200, 3000) : 300_000,
    roamers: random.integer(2, 8),
    stayMs: random.logUniform(100, 4000),
    awayMs: random.logUniform(50, 3000),
    publishMs: random.logUniform(3, 150) * Math.max(1, nodes / 8) * (removed ? 5 : 1),
    burst: random.chance(0.6) ? 1 : random.integer(2, 8),
    keyShare: keys ? 0.8 : random.chance(0.3) ? 0.3 : 0,
    twiceShare: keys ? 0.4 : 0.1,
    maxPayload: random.chance(0.7) ? 8 : 2000,
    removeMs: removed ? random.logUniform(50, 2000) : 0,
  };
}

export function drawHistoryTuning(seed: number, profile: Profile): Partial<Tuning> {
  if (!isHistory(profile)) return {};
  const random = new SeededRandom(seed, 'history tuning');
  const small = profile === 'history-small';
  return {
    replicas: random.chance(0.7) ? 3 : 2,
    ...(small && random.chance(0.6) ? { historyBytes: random.integer(2000, 20_000), historyQueueBytes: 50_000 } : {}),
    ...(small && random.chance(0.5) ? { historyHeld: random.integer(2, 20) } : {}),
    ...(small && random.chance(0.3) ? { historyMetaTtlMs: random.logUniform(500, 5000) } : {}),
    ...(random.chance(0.2) ? { historyCopies: 1 } : {}),
    ...(random.chance(0.5)
      ? { historyAwakeMs: random.integer(0, 100), historyCompressMs: random.integer(0, 100) }
      : {}),
    ...(small && random.chance(0.5) ? { historyRecent: 0 } : {}),
  };
}

/** Returns a light workload for plain channels, for profiles whose main workload uses history or presence. */
export function backgroundLoad(random: SeededRandom): Omit<Load, keyof Patterns> {
  return {
    channels: 2,
    subscribers: 1,
    churnMs: random.logUniform(300, 2000),
    publishMs: random.logUniform(300, 2000),
    burst: 1,
    hot: 0,
    hotMs: 1000,
    degradedShare: 0,
    brokenShare: 0,
    maxPayload: 8,
  };
}

export function drawPresence(seed: number): PresenceShape {
  const random = new SeededRandom(seed, 'presence shape');
  return {
    channels: random.integer(1, 3),
    people: random.chance(0.3) ? random.integer(15, 40) : random.integer(2, 10),
    watchers: random.integer(1, 5),
    stayMs: random.logUniform(50, 4000),
    awayMs: random.logUniform(20, 3000),
    hooks: random.chance(0.7),
    passiveWatchers: random.chance(0.7),
    hookMs: random.chance(0.5) ? 2000 : 50,
  };
}

export function drawPresenceTuning(seed: number, profile: Profile): Partial<Tuning> {
  if (!isPresence(profile)) return {};
  const random = new SeededRandom(seed, 'presence tuning');
  return {
    presenceGraceMs: random.chance(0.3) ? random.logUniform(20, 2000) : 0,
    ...(random.chance(0.15) ? { presenceChangesUpTo: random.integer(1, 5) } : {}),
  };
}
