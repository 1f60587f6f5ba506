/**
 * Chooses where the replay of a consumer starts. Other subscriptions can acknowledge messages while a subscriber is
 * away, so the replay starts at the subscriber's own position if that is before the stored one.
 */

import { invariant } from '../../../../errors.js';
import type { Position, RecoveryFailure, Since } from '../../../message/message.js';
import { containsPosition, epochIndex, type LogRange, positionAt, positionIn } from '../../log/position.js';

export interface ReplayStart {
  readonly since: Since;
  /** True if the subscriber has missed messages before `since`. */
  readonly gap: boolean;
  /** Set if the subscriber's own position is not in the history, as after a restore. */
  readonly isPositionUnknown?: true;
  /** The consumer's stored position, if `since` is the subscriber's own. */
  readonly stored?: Position;
  /** With `replay: false`, the end of the log, at which the subscription starts if it cannot recover from `since`. */
  readonly live?: Position;
  readonly restarts: number;
}

/** How often a replay may start again because retention has overtaken it. */
const MAX_RESTARTS = 3;

/**
 * Returns true if the channel's epochs must be read to verify `own`. A replay from `stored` does not verify a later
 * position, even one of the same epoch, because a restore shortens an epoch. The `end` in the leader's response to `open`
 * is usually enough, but it lists only the newest epochs.
 */
export function needsLog(stored: Position, own: Since | undefined, end: LogRange | undefined): boolean {
  if (!own?.epoch || own.offset <= stored.offset) return false;
  return end === undefined || own.offset < end.epochHistory[0].from || epochIndex(end.epochHistory, own.epoch) < 0;
}

/** Takes the leader's response to `open`. `log` is its `end`, or the result of a read if `needsLog` returns true. */
export function firstStart(
  { since: stored, gap }: Pick<ReplayStart, 'since' | 'gap'>,
  own: Since | undefined,
  log: LogRange | undefined,
): ReplayStart {
  if (!own?.epoch) return { since: stored, gap, restarts: 0 };
  if (own.anyEpoch && own.offset === stored.offset && own.epoch !== stored.epoch)
    return { since: { ...own, likelyEpoch: stored.epoch }, gap, stored, restarts: 0 };
  if (own.offset <= stored.offset) return { since: own, gap, stored, restarts: 0 };
  invariant(log !== undefined, 'a position after the stored one is verified against the log');
  const isKnown = own.anyEpoch ? positionIn(log, own) !== null : containsPosition(log, own);
  return isKnown
    ? { since: stored, gap, restarts: 0 }
    : { since: stored, gap: true, isPositionUnknown: true, restarts: 0 };
}

/** Returns the start of a subscription with `replay: false`, which ignores the stored position. */
export function liveStart(gap: boolean, own: Since | undefined, { epochHistory, lastOffset }: LogRange): ReplayStart {
  const live = positionAt(epochHistory, lastOffset);
  return { since: own?.epoch ? own : live, gap, live, restarts: 0 };
}

/** Returns where a failed replay continues, or null if the subscribe must fail. The channel retains `size` messages. */
export function nextStart(
  { stored, live, isPositionUnknown, restarts }: ReplayStart,
  why: RecoveryFailure,
  size: number,
): ReplayStart | null {
  const isUnknown = why === 'unknown_epoch' || why === 'future' || why === 'rules_differ';
  if (live !== undefined)
    return restarts === 0
      ? { since: live, gap: true, isPositionUnknown: isUnknown || undefined, live, restarts: 1 }
      : null;
  if (stored !== undefined && isUnknown) return { since: stored, gap: true, isPositionUnknown: true, restarts };
  if ((why !== 'too_old' && why !== 'unknown_epoch') || restarts >= MAX_RESTARTS || size === 0) return null;
  return { since: { epoch: '', offset: -size }, gap: true, isPositionUnknown, restarts: restarts + 1 };
}
