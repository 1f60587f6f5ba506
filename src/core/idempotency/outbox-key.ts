/**
 * An outbox key is the idempotency key that the outbox relay gives to one row. Unlike other keys, it is recorded even if a
 * map suppresses the write. Otherwise a frozen node could apply an abandoned attempt of that row after later rows.
 */
import { isMapLimit } from '../message/map.js';
import type { Position } from '../message/message.js';
import type { WriteFailure } from '../message/outcome.js';

/** Relays and nodes of different releases must agree on this prefix, so it must never change. */
export const OUTBOX_KEY_PREFIX = 'lumesh-outbox:';

/** Returns the map's position if it suppressed a write with an outbox key. Otherwise returns undefined. */
export function suppressedOutboxPosition(key: string, { map }: WriteFailure): Position | undefined {
  // An operator can retry a row that has exceeded a limit, so its key must stay unused.
  const isSuppressed = map !== undefined && !isMapLimit(map.verdict);
  return isSuppressed && key.startsWith(OUTBOX_KEY_PREFIX) ? map.position : undefined;
}
