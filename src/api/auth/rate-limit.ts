/** Token-bucket rate limits, per connection and per user (or per address if no users are configured). */
import { LinkedMap } from '../../core/util/linked-map.js';
import { TokenBucket } from '../../core/util/token-bucket.js';

const MAX_KEYS = 10_000;

/** Creates a token bucket that allows a burst of one second's worth of requests. `now` is in milliseconds. */
export function oneSecond(perSecond: number, now: number): TokenBucket {
  return new TokenBucket(perSecond, perSecond, now);
}

/** Keeps one token bucket per key and evicts idle keys. */
export class RateLimit {
  private readonly buckets = new LinkedMap<string, TokenBucket>(MAX_KEYS);
  private sweptAt = Number.NEGATIVE_INFINITY;

  /** A `perSecond` of 0 disables the limit. */
  constructor(
    readonly perSecond: number,
    private readonly now: () => number,
  ) {}

  /** Number of tracked keys. */
  get size(): number {
    return this.buckets.size;
  }

  /** Takes a token. Returns 0 on success, or the seconds until one is available. */
  take(key: string): number {
    if (this.perSecond === 0) return 0;
    const now = this.now();
    let bucket = this.buckets.get(key);
    if (bucket === undefined) {
      if (this.buckets.size >= MAX_KEYS) this.forget(now);
      bucket = oneSecond(this.perSecond, now);
      this.buckets.set(key, bucket);
    }
    return bucket.take(now);
  }

  /** Removes full buckets, which are equivalent to new ones. */
  private forget(now: number): void {
    if (now - this.sweptAt < 1000) return;
    this.sweptAt = now;
    for (const [key, bucket] of this.buckets) if (bucket.isFull(now)) this.buckets.delete(key);
  }
}

/**
 * Returns the rate-limit key for an address. IPv6 addresses are grouped by /64, because one client usually controls the
 * entire prefix.
 */
export function rateLimitKey(address: string): string {
  if (!address.includes(':')) return address;
  const [head, tail] = address.split('::').map((part) => part.split(':'));
  const zeros = tail === undefined ? 0 : 8 - head.length - tail.length;
  const groups = [...head, ...Array(Math.max(0, zeros)).fill('0'), ...(tail ?? [])];
  return `${groups
    .slice(0, 4)
    .map((group) => group || '0')
    .join(':')}::/64`;
}
