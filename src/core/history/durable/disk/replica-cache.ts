/**
 * Keeps the recently used durable replicas in memory. A replica with unsynced changes, waiting requests or work in progress
 * is never evicted, and eviction runs only between ticks, so a caller can keep a replica until it returns.
 *
 * Once the cache is full, most loaded replicas stay only briefly. A scan of more channels than fit therefore leaves most
 * of the cache intact, and its replicas are collected in V8's young generation. A busy channel soon gets a lasting place.
 */

import { budgetBytes } from '../../../heap-shares.js';
import type { Tuning } from '../../../mesh-options.js';
import { Fifo } from '../../../util/fifo.js';
import { ChannelReplica, type ReplicaDeps } from './channel-replica.js';

/** The approximate memory of a cached replica with its leader state and one epoch. */
const REPLICA_BYTES = 1500;
/** A replica gains an epoch in each term in which it is written. */
const EPOCH_BYTES = 100;
/** The number of replicas from which their average size is estimated. */
const SAMPLE_SIZE = 64;
/** The share of `historyBytes` that the cache may use. It is small, because the store caches heads more compactly. */
const SHARE = 0.05;
/** The share of the cache for the replicas that stay briefly, and its maximum size. */
const BRIEF_SHARE = 1 / 16;
const MAX_BRIEF_REPLICAS = 512;
/** In a full cache, one in this many loaded replicas gets a lasting place at once. */
const ADMISSION_INTERVAL = 16;

export class ReplicaCache {
  private readonly byName = new Map<string, ChannelReplica>();
  /** The replicas in the order in which they are considered for eviction. */
  private readonly queue = new Fifo<ChannelReplica>();
  private readonly maxBytes: number;
  private readonly maxReplicas: number;
  private replicaBytes = REPLICA_BYTES;
  /** The replicas that stay briefly, oldest first. They are not in `queue`. */
  private readonly brief = new Fifo<ChannelReplica>();
  private readonly briefCapacity: number;
  private loads = 0;
  /** The number of replicas that the next eviction considers. Each loaded replica adds to it. */
  private budget = 0;

  constructor(
    private readonly deps: ReplicaDeps,
    limits: Pick<Tuning, 'subscriptionBytes' | 'historyBytes' | 'durableCacheChannels'>,
    /** Called before a replica is evicted. It can prevent the eviction by changing the replica. */
    private readonly evicting: (replica: ChannelReplica) => void,
  ) {
    this.maxBytes = Math.min(SHARE * limits.historyBytes, budgetBytes('durableCache', limits));
    this.maxReplicas = Math.min(limits.durableCacheChannels, Math.ceil(this.maxBytes / REPLICA_BYTES));
    this.briefCapacity = Math.min(MAX_BRIEF_REPLICAS, Math.floor(BRIEF_SHARE * this.maxReplicas));
  }

  /** The number of lasting places. */
  private get capacity(): number {
    const replicas = Math.min(this.maxReplicas, Math.ceil(this.maxBytes / this.replicaBytes));
    return Math.max(this.briefCapacity, replicas - this.briefCapacity);
  }

  /** Includes the store's cache. */
  get bytes(): number {
    return this.byName.size * this.replicaBytes + this.deps.store.cacheBytes;
  }

  values(): IterableIterator<ChannelReplica> {
    return this.byName.values();
  }

  /** Returns the replica only if it is in memory. */
  find(name: string): ChannelReplica | undefined {
    return this.byName.get(name);
  }

  /** Returns the replica, and reads its head from the store if necessary. Its term is 0 if it is not stored. */
  get(name: string): ChannelReplica {
    let replica = this.byName.get(name);
    if (replica !== undefined) {
      replica.isUsed = true;
      return replica;
    }
    replica = new ChannelReplica(name, this.deps);
    this.byName.set(name, replica);
    const isFull = this.queue.length >= this.capacity;
    if (isFull && ++this.loads % ADMISSION_INTERVAL !== 0) this.brief.push(replica);
    else this.queue.push(replica);
    if (!isFull) return replica;
    if (this.budget === 0) this.deps.clock.defer(() => this.evict());
    this.budget += 4;
    return replica;
  }

  /** Evicts the replicas that exceed the capacity, as far as they are idle. */
  trim(): void {
    this.replicaBytes = REPLICA_BYTES + EPOCH_BYTES * Math.max(0, this.averageEpochs() - 1);
    this.budget = 2 * this.byName.size;
    this.evict();
  }

  private averageEpochs(): number {
    const { queue } = this;
    const count = Math.min(SAMPLE_SIZE, queue.length);
    let sum = 0;
    for (let i = 0; i < count; i++) sum += queue.at(Math.floor((i * queue.length) / count))!.epochHistory.length;
    return count === 0 ? 0 : Math.round(sum / count);
  }

  private evict(): void {
    const { queue, brief } = this;
    while (brief.length > this.briefCapacity) {
      const replica = brief.shift()!;
      if (!this.evictIfIdle(replica)) queue.push(replica);
    }
    for (let left = this.budget; left > 0 && queue.length > this.capacity; left--) {
      const replica = queue.shift()!;
      if (replica.isUsed || !this.evictIfIdle(replica)) queue.push(replica);
      replica.isUsed = false;
    }
    this.budget = 0;
  }

  private evictIfIdle(replica: ChannelReplica): boolean {
    if (isIdle(replica)) this.evicting(replica);
    return isIdle(replica) && this.byName.delete(replica.name);
  }
}

function isIdle(replica: ChannelReplica): boolean {
  const { pins, undelivered, waitingForLeader, leaderState, lastOffset } = replica;
  if (pins > 0 || undelivered > 0 || waitingForLeader !== null || replica.hasUnsyncedChanges) return false;
  return leaderState === null || (leaderState.isIdle(lastOffset) && leaderState.unansweredKeys === 0);
}
