/**
 * Remembers the users whose tokens this node accepted before their time of issue, which happens if the issuer's clock is ahead.
 * Such a token would seem to be newer than a revocation that follows its use.
 */

/** A generation must outlast the largest clock skew, plus the time that a revocation takes to reach this node. */
const GENERATION_MS = 90_000;
const MAX_USERS_PER_GENERATION = 50_000;

export class EarlyTokens {
  private current = new Map<string, number>();
  private previous = new Map<string, number>();
  private begunAt = 0;

  /** The times are in Unix milliseconds. */
  record(user: string, issuedAt: number, now: number): void {
    if (now - this.begunAt > GENERATION_MS || this.current.size >= MAX_USERS_PER_GENERATION) {
      this.previous = this.current;
      this.current = new Map();
      this.begunAt = now;
    }
    if (issuedAt > now) this.current.set(user, Math.max(Math.ceil(issuedAt), this.latestOf(user)));
  }

  /** Returns the latest time of issue of the user's early tokens, or 0. */
  latestOf(user: string): number {
    return this.current.get(user) ?? this.previous.get(user) ?? 0;
  }
}
