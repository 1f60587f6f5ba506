/** How connections end: the codes and words that the gateway uses itself, and how an end is told to a script. */
import { closeReason } from '../wire/text-encoding.js';

/** A close under way: what the client is told, and what the script is told (null: a clean close). */
export interface CloseReason {
  readonly code: number;
  readonly reason: string;
  readonly error: string | null;
}

export const SLOW_CONSUMER: CloseReason = { code: 1013, reason: 'slow consumer', error: 'slow consumer' };
/** For the node's sake: too much waited for all clients together. Not the object above: who is cut off leaves its channels when the turn ends. */
export const CUT_OFF: CloseReason = { ...SLOW_CONSUMER };
export const IDLE: CloseReason = { code: 1001, reason: 'idle timeout', error: 'idle timeout' };
export const TOO_LARGE: CloseReason = { code: 1009, reason: 'message too large', error: '1009 message too large' };
export const UNREAD: CloseReason = {
  code: 1008,
  reason: 'too many unanswered messages',
  error: 'too many unanswered messages',
};
export const TOO_MANY_PINGS: CloseReason = { code: 1008, reason: 'too many pings', error: 'too many pings' };
export const RESTART: CloseReason = { code: 1012, reason: 'service restart', error: '1012 service restart' };

/**
 * A close that the script or the API asked for. Codes that must not travel (RFC 6455, 7.4) become 1000. uWebSockets.js would
 * write half of a surrogate pair as it is, and clients take that frame for a broken one.
 */
export function requestedClose(code: number, reason: string): CloseReason {
  return { code: mayTravel(code) ? code : 1000, reason: closeReason(reason).toString(), error: null };
}

function mayTravel(code: number): boolean {
  if (!Number.isInteger(code) || code < 1000 || code > 4999) return false;
  return code !== 1004 && code !== 1005 && code !== 1006 && code !== 1015 && !(code > 1015 && code < 3000);
}

/** What uWebSockets.js says of a connection that it ended by itself, without a close frame, and what it means. */
const NATIVE: Readonly<Record<string, EndOfClose>> = {
  'Received too big message': { error: TOO_LARGE.error, drop: 'too_large' },
  'Received too big message, or other inflation error': { error: TOO_LARGE.error, drop: 'too_large' },
  'Received invalid UTF-8': { error: '1007 invalid UTF-8', drop: 'invalid_utf8' },
  'Received invalid WebSocket frame': { error: '1002 protocol error', drop: 'protocol_error' },
  // Also a code that the library does not know (1012 to 3999), which it keeps to itself.
  'Received invalid close payload': { error: '1006 close frame with an unknown code', drop: null },
  'WebSocket timed out from inactivity': { error: IDLE.error, drop: 'idle_timeout' },
};

interface EndOfClose {
  /** For the script: null for a clean close. */
  readonly error: string | null;
  /** Counted as; null when nobody did wrong. */
  readonly drop: string | null;
}

/** A close that came from the client, the network or the library. */
export function endOfClose(code: number, reason: string): EndOfClose {
  if (code === 1000 || code === 1001 || code === 1005 || code === 0) return { error: null, drop: null };
  if (code === 1006) return NATIVE[reason] ?? { error: '1006 abnormal closure', drop: null };
  return { error: reason ? `${code} ${reason}` : String(code), drop: null };
}
