/** What the clients of this node's adapter are subscribed to, as PUBSUB asks: which patterns, which shard channels, and how often. */
import type { Subscription } from './subscription.js';

export class SubscriptionCounts {
  /** Patterns, as their clients wrote them (latin1), and how many clients have each. */
  readonly patterns = new Map<string, number>();
  /** Shard channels, by the mesh's name. */
  readonly shards = new Map<string, number>();

  added({ kind, bytes, name }: Subscription): void {
    if (kind === 'pattern') add(this.patterns, bytes.toString('latin1'), 1);
    else if (kind === 'shard') add(this.shards, name, 1);
  }

  removed({ kind, bytes, name }: Subscription): void {
    if (kind === 'pattern') add(this.patterns, bytes.toString('latin1'), -1);
    else if (kind === 'shard') add(this.shards, name, -1);
  }
}

function add(counts: Map<string, number>, key: string, by: 1 | -1): void {
  const count = (counts.get(key) ?? 0) + by;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}
