/** Distinguishes requested deletions from retention. See "Deletions" in docs/internals/durability.md. */
import type { DeletionMarks } from '../../../frames/durable.js';
import { UNLIMITED_RULE } from '../../log/policy.js';

export const NO_MARKS: DeletionMarks = { purgedBefore: 0, detachedRevision: 0, lastErasure: 0 };

export const isSameMarks = (a: DeletionMarks, b: DeletionMarks): boolean =>
  a.purgedBefore === b.purgedBefore && a.detachedRevision === b.detachedRevision && a.lastErasure === b.lastErasure;

/** Copies the marks out of a frame. Channels without deletions share `NO_MARKS`. */
export function marksOf(frame: DeletionMarks): DeletionMarks {
  const { purgedBefore, detachedRevision, lastErasure } = frame;
  return isSameMarks(frame, NO_MARKS) ? NO_MARKS : { purgedBefore, detachedRevision, lastErasure };
}

interface Log {
  readonly firstOffset: number;
  readonly committed: number;
  readonly ttlMs: number;
}

/** Returns false if a leader without the feature `deletion-marks` has certainly trimmed the log for retention. */
export function mayBePurge({ firstOffset, committed, ttlMs }: Log, lastAgeMs: number): boolean {
  // The entries of maps and streams have no retention limits. Any other purge removes all committed entries.
  return ttlMs === UNLIMITED_RULE.ttlMs || (firstOffset > committed && lastAgeMs < ttlMs);
}
