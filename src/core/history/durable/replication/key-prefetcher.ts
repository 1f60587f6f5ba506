/**
 * Makes publishes wait while a slow disk loads the records for their idempotency keys. The leader's lookup of a key is
 * synchronous, so it would otherwise block every channel of the node. The prefetch never decides whether a key is new.
 */

import type { ChannelReplica } from '../disk/channel-replica.js';
import type { TermScope } from './term-scope.js';

/** Beyond this number of waiting keys on all channels, lookups block the node, which stops it from accepting more. */
const MAX_KEYS = 4096;

/** The keys of one channel that are loaded together. Only a prefetch that is `collecting` accepts further keys. */
interface Prefetch {
  state: 'collecting' | 'loading' | 'loaded';
  readonly keys: Set<string>;
}

export class KeyPrefetcher {
  private readonly prefetches = new Map<ChannelReplica, Prefetch>();
  private waitingKeys = 0;

  constructor(private readonly term: TermScope) {}

  /** Returns true if the publish must wait for its own key, or for that of an earlier publish to keep the order. */
  mustWait(replica: ChannelReplica, key: string): boolean {
    let prefetch = this.prefetches.get(replica);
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

  private isNeeded({ log }: ChannelReplica, key: string): boolean {
    return key !== '' && log.first !== undefined && this.waitingKeys < MAX_KEYS && this.term.deps.store.isSlow;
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

  /** Retries the waiting publishes. The first one with a key that arrived too late starts the next prefetch. */
  private finish(replica: ChannelReplica, prefetch: Prefetch): void {
    if (this.term.hasEnded) return;
    prefetch.state = 'loaded';
    this.waitingKeys -= prefetch.keys.size;
    this.term.leader.unpark(replica);
    if (this.prefetches.get(replica) === prefetch) this.prefetches.delete(replica);
  }
}
