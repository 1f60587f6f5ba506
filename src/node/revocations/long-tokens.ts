/**
 * Extends a revocation to the longest lifetime of the tokens that the cluster has accepted. An offline user may hold such a
 * token although no node has seen it.
 */
import type { Revocation } from '../../access/revocation-list.js';
import { lastsForYears, MAX_LIFETIME_MS, type Revocations } from '../../access/revocations.js';

const DAY_MS = 86_400_000;
/** Without a limit, a single token that is valid for years would keep every revocation for years, and fill the list. */
const MAX_EXTENSION_DAYS = 90;

export class LongTokens {
  /** Half of the list is reserved for new revocations, so that extensions never cause their refusal. */
  private readonly hasRoom: boolean;

  /** `maxRecords` is the limit of the list. */
  constructor(
    private readonly revoked: Revocations,
    maxRecords: number,
  ) {
    this.hasRoom = revoked.size < maxRecords / 2;
  }

  /** Returns the same record if it is long enough or cannot be extended. */
  outlast(record: Revocation, lifetimeMs: number): Revocation {
    if (!this.hasRoom || !this.isTooShort(record, lifetimeMs)) return record;
    const until = record.revokedAt + Math.min(lifetimeMs, MAX_EXTENSION_DAYS * DAY_MS);
    return this.revoked.extended(record, until) ?? record;
  }

  /** Explains why a record that has passed through `outlast` is still too short, or returns null. */
  warning(record: Revocation, lifetimeMs: number): string | null {
    if (!this.isTooShort(record, lifetimeMs)) return null;
    const seconds = Math.ceil(lifetimeMs / 1000);
    const lifetime = lifetimeMs === MAX_LIFETIME_MS ? '10 years or more' : `${seconds} seconds`;
    const limit = this.hasRoom
      ? `a revocation is extended to at most ${MAX_EXTENSION_DAYS} days`
      : 'a revocation is not extended while the list of revocations is at least half full';
    return `the token of an offline device may be accepted again when the revocation ends: the cluster has accepted tokens that are valid for ${lifetime}, and ${limit}; pass a longer ttlSeconds, or give your tokens an earlier exp claim`;
  }

  private isTooShort(record: Revocation, lifetimeMs: number): boolean {
    const { revoked } = this;
    if (lifetimeMs <= revoked.ttlMs() || revoked.isShortened(record) || lastsForYears(record)) return false;
    return record.expiresAt < record.revokedAt + lifetimeMs;
  }
}
