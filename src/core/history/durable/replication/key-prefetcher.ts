/**
 * Makes publishes wait while a slow disk loads the records for their idempotency keys. The leader's lookup of a key is
 * synchronous, so it would otherwise block every channel of the node. The prefetch never decides whether a key is new.
 */

import { MAX_PARKED } from '../../leader/leader.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import type { TermScope } from './term-scope.js';

/** Beyond this number of waiting keys on all channels, lookups block the node, which stops it from accepting more. */
const MAX_KEYS = 4096;

/** The keys of one channel that are loaded together. Only a prefetch that is `collecting` accepts further keys. */
interface Prefetch {
  /** `abandoned` means that the publishes have stopped waiting, and use blocking lookups instead. */
  state: 'collecting' | 'loading' | 'loaded' | 'abandoned';
  readonly keys: Set<string>;
}

export class KeyPrefetcher {
  private readonly prefetches = new Map<ChannelReplica, Prefetch>();
  private waitingKeys = 0;

  constructor(private readonly term: TermScope) {}

  /** Returns true if the publish must wait for its own key, or for that of an earlier publish to keep the order. */
  mustWait(replica: ChannelReplica, key: string): boolean {
    let prefetch = this.prefetches.get(replica);
    if (prefetch?.state === 'abandoned') return false;
    const isNeeded = this.isNeeded(replica, key) && !prefetch?.keys.has(key);
    if (prefetch === undefined || prefetch.state === 'loaded') {
      if (!isNeeded) return false;
      prefetch = this.start(replica);
    }
    if (isNeeded && prefetch.state === 'collecting') {
      prefetch.keys.add(key);
      this.waitingKeys++;
    }
    return true;
  }

  /**
   * Runs before each new publish. If there is no room for it to wait, the channel's earlier publishes continue with
   * blocking lookups. A refusal would instead make the sender resend all of them until the prefetch ends.
   */
  makeRoom(channel: string): void {
    const { cache, leader } = this.term;
    const replica = this.prefetches.size === 0 ? undefined : cache.find(channel);
    const prefetch = replica && this.prefetches.get(replica);
    if (replica === undefined || prefetch === undefined) return;
    const isFull = (replica.waitingForLeader?.length ?? 0) >= MAX_PARKED || leader.hasParkedTooMuch;
    if (isFull) this.release(replica, prefetch, 'abandoned');
  }

  private isNeeded({ log }: ChannelReplica, key: string): boolean {
    const { deps, leader } = this.term;
    // With holes, a publish also waits for duplicate-finder.ts, and the two waits could restart each other indefinitely.
    if (key === '' || log.first === undefined || log.holes.length > 0) return false;
    return this.waitingKeys < MAX_KEYS && !leader.hasParkedTooMuch && deps.store.isSlow;
  }

  private start(replica: ChannelReplica): Prefetch {
    const { context, deps } = this.term;
    const prefetch: Prefetch = { state: 'collecting', keys: new Set() };
    this.prefetches.set(replica, prefetch);
    context.clock.defer(() => {
      prefetch.state = 'loading';
      deps.store.prefetchKeys(replica.log.stored, [...prefetch.keys], () => this.finish(replica, prefetch));
    });
    return prefetch;
  }

  private finish(replica: ChannelReplica, prefetch: Prefetch): void {
    if (this.term.hasEnded) return;
    this.waitingKeys -= prefetch.keys.size;
    if (this.prefetches.get(replica) === prefetch) this.release(replica, prefetch, 'loaded');
  }

  /** Retries the waiting publishes. After a load, the first one with a key that arrived too late starts the next prefetch. */
  private release(replica: ChannelReplica, prefetch: Prefetch, state: 'loaded' | 'abandoned'): void {
    prefetch.state = state;
    this.term.leader.unpark(replica);
    if (this.prefetches.get(replica) === prefetch) this.prefetches.delete(replica);
  }
}
