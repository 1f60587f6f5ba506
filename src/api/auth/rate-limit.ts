/** Rate limits: token buckets that hold one second's worth, for one connection and for each user (or address, without users). */
import { setBounded } from '../../core/util/bounded-map.js';
import { TokenBucket } from '../../core/util/token-bucket.js';

const MAX_KEYS = 10_000;

/** Holds one second's worth of `perSecond`; `now` in ms. */
export function oneSecond(perSecond: number, now: number): TokenBucket {
  return new TokenBucket(perSecond, perSecond, now);
}

/** One bucket per key; idle keys are forgotten. */
export class RateLimit {
  private readonly buckets = new Map<string, TokenBucket>();
  private sweptAt = Number.NEGATIVE_INFINITY;

  /** `perSecond` 0 is no limit. */
  constructor(
    readonly perSecond: number,
    private readonly now: () => number,
  ) {}

  /** Keys that are remembered. */
  get size(): number {
    return this.buckets.size;
  }

  /** 0 when the call may go on, else the seconds until one may. */
  take(key: string): number {
    if (this.perSecond === 0) return 0;
    const now = this.now();
    let bucket = this.buckets.get(key);
    if (bucket === undefined) {
      if (this.buckets.size >= MAX_KEYS) this.forget(now);
      bucket = oneSecond(this.perSecond, now);
      setBounded(this.buckets, key, bucket, MAX_KEYS);
    }
    return bucket.take(now);
  }

  /** A full bucket is the same as none. */
  private forget(now: number): void {
    if (now - this.sweptAt < 1000) return;
    this.sweptAt = now;
    for (const [key, bucket] of this.buckets) if (bucket.isFull(now)) this.buckets.delete(key);
  }
}
