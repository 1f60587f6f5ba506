/** Tells a purge from retention. Replicas learn only the new first offset, so each one infers why it has changed. */
import { UNLIMITED_RULE } from '../../log/policy.js';

interface Log {
  /** The commit that was known when the entries were removed. */
  readonly committed: number;
  readonly ttlMs: number;
}

/** Returns false if the entries up to `upTo` have certainly expired or been displaced. */
export function mayBePurge({ committed, ttlMs }: Log, upTo: number, lastAgeMs: number): boolean {
  // The entries of maps and streams have no retention limits.
  if (ttlMs === UNLIMITED_RULE.ttlMs) return true;
  // A purge removes all committed entries.
  return upTo >= committed && lastAgeMs < ttlMs;
}
