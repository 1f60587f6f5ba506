/** A token bucket: so many per second, and so many at once after a quiet time. */
export class TokenBucket {
  private tokens: number;
  private at: number;

  /** `now` in milliseconds, like all times here. */
  constructor(
    private readonly perSecond: number,
    private readonly burst: number,
    now: number,
  ) {
    this.tokens = burst;
    this.at = now;
  }

  /** Takes one token. 0 when there was one, else the seconds until there will be. */
  take(now: number): number {
    this.tokens = this.tokensAt(now);
    this.at = now;
    if (this.tokens < 1) return (1 - this.tokens) / this.perSecond;
    this.tokens--;
    return 0;
  }

  isFull(now: number): boolean {
    return this.tokensAt(now) >= this.burst;
  }

  private tokensAt(now: number): number {
    return Math.min(this.burst, this.tokens + ((now - this.at) / 1000) * this.perSecond);
  }
}
