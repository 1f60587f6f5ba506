/** The result that an idempotency key records for the repeats of its write. */
import { isMapLimit, type SuppressedWrite } from '../message/map.js';
import type { Position } from '../message/message.js';
import type { WriteFailure } from '../message/outcome.js';
import { isAutomaticKey } from './automatic-key.js';

export interface KeyResult {
  /** Null if the message was not stored in a history. */
  readonly position: Position | null;
  /** Set if a map suppressed the write. Only an automatic key records that. */
  readonly suppressed?: SuppressedWrite;
}

/**
 * Returns the result to record for a write that was not stored, or null if its key stays unused. An application may use its
 * own key again, and any write that has exceeded a limit can be retried.
 */
export function suppressedResult(key: string, map: WriteFailure['map']): KeyResult | null {
  if (map === undefined || isMapLimit(map.verdict) || !isAutomaticKey(key)) return null;
  const { verdict, position } = map;
  return { position: null, suppressed: { verdict, position } };
}

/**
 * Returns true if `result` takes precedence over another result of the same key. A stored write ranks highest, because a
 * suppression can come from an attempt whose response was lost.
 */
export const supersedes = (result: KeyResult, other: KeyResult): boolean => rankOf(result) > rankOf(other);

const rankOf = ({ position, suppressed }: KeyResult): number => (suppressed ? 1 : position === null ? 0 : 2);
