/** The listener's close codes and reasons, and the errors that scripts receive for them. */

import type { DisconnectCause } from '../core/clients/disconnect-cause.js';
import { closeReason } from '../wire/text-encoding.js';

/** `code` and `reason` go to the client. `error` goes to the script and is null for a clean close. */
export interface CloseReason {
  readonly code: number;
  readonly reason: string;
  readonly error: string | null;
}

export const SLOW_CONSUMER: CloseReason = { code: 1013, reason: 'slow consumer', error: 'slow consumer' };
/**
 * The close reason for a client that is evicted at the node-wide buffer limit. It is a separate object, so that the
 * connection can recognize it and defer unsubscribing to the end of the tick.
 */
export const BUDGET_EXCEEDED: CloseReason = { ...SLOW_CONSUMER };
export const IDLE: CloseReason = { code: 1001, reason: 'idle timeout', error: 'idle timeout' };
export const TOO_LARGE: CloseReason = { code: 1009, reason: 'message too large', error: '1009 message too large' };
export const INBOUND_OVERFLOW: CloseReason = {
  code: 1008,
  reason: 'the client sent messages faster than they could be processed; wait for responses before sending more',
  error: 'the client sent messages faster than they could be processed; wait for responses before sending more',
};
export const INFLATED_BURST: CloseReason = {
  code: 1008,
  reason: 'the compressed messages of one burst expand to over 16 MiB; send them more slowly',
  error: 'the compressed messages of one burst expand to over 16 MiB; send them more slowly',
};
export const TOO_MANY_PINGS: CloseReason = {
  code: 1008,
  reason: 'the client sent too many ping or pong frames at once',
  error: 'the client sent too many ping or pong frames at once',
};
export const CHANGE_NOT_ENCODED: CloseReason = {
  code: 1011,
  reason: 'protocol_encode failed on a change to a map',
  error: 'protocol_encode failed on a change to a map',
};
export const MISSED_MESSAGES: CloseReason = { code: 1013, reason: 'missed messages', error: 'missed messages' };
export const RESTART: CloseReason = { code: 1012, reason: 'service restart', error: '1012 service restart' };

/**
 * Returns the close reason for a script or API request. Codes that must not be sent (RFC 6455, 7.4) become 1000. The
 * reason is sanitized because uWebSockets.js would send a lone surrogate as invalid UTF-8.
 */
export function requestedClose(code: number, reason: string): CloseReason {
  return { code: isSendableCode(code) ? code : 1000, reason: closeReason(reason).toString(), error: null };
}

function isSendableCode(code: number): boolean {
  if (!Number.isInteger(code) || code < 1000 || code > 4999) return false;
  return code !== 1004 && code !== 1005 && code !== 1006 && code !== 1015 && !(code > 1015 && code < 3000);
}

/** The reasons that an engine reports for invalid input. uWebSockets.js defines these strings. */
export const ENGINE_CLOSE = {
  tooLarge: 'Received too big message',
  invalidUtf8: 'Received invalid UTF-8',
  invalidFrame: 'Received invalid WebSocket frame',
  invalidCloseCode: 'Received invalid close payload',
} as const;

const NATIVE_CLOSES: Readonly<Record<string, CloseOutcome>> = {
  [ENGINE_CLOSE.tooLarge]: { error: TOO_LARGE.error, drop: 'too_large' },
  'Received too big message, or other inflation error': { error: TOO_LARGE.error, drop: 'too_large' },
  [ENGINE_CLOSE.invalidUtf8]: { error: '1007 invalid UTF-8', drop: 'invalid_utf8' },
  [ENGINE_CLOSE.invalidFrame]: { error: '1002 protocol error', drop: 'protocol_error' },
  // uWebSockets.js also reports this for close codes 1012 to 3999, without exposing the code.
  [ENGINE_CLOSE.invalidCloseCode]: { error: '1006 close frame with an unknown code', drop: null },
  'WebSocket timed out from inactivity': { error: IDLE.error, drop: 'idle_timeout' },
};

interface CloseOutcome {
  /** The error for the script, or null for a clean close. */
  readonly error: string | null;
  /** The drop reason to count, if any. */
  readonly drop: string | null;
}

/** Classifies a close that the client, the network or the library initiated. */
export function classifyClose(code: number, reason: string): CloseOutcome {
  if (code === 1000 || code === 1001 || code === 1005 || code === 0) return { error: null, drop: null };
  if (code === 1006) return NATIVE_CLOSES[reason] ?? { error: '1006 abnormal closure', drop: null };
  return { error: reason ? `${code} ${reason}` : String(code), drop: null };
}

/** The codes from 3000 are those of the Centrifugo protocol, and 4401 is that of the bundled scripts. */
const CAUSES_BY_CODE: Readonly<Record<number, DisconnectCause | undefined>> = {
  1002: 'invalid_input',
  1007: 'invalid_input',
  1008: 'invalid_input',
  1009: 'invalid_input',
  1012: 'shutdown',
  3005: 'token',
  3008: 'slow_consumer',
  3012: 'idle_timeout',
  3013: 'invalid_input',
  3500: 'token',
  3501: 'invalid_input',
  4401: 'token',
};

/** Classifies a close by this node. `closeReason` must not have been translated by a codec. */
export function causeOfServerClose({ code, error }: CloseReason): DisconnectCause {
  if (error === IDLE.error) return 'idle_timeout';
  return error === SLOW_CONSUMER.error ? 'slow_consumer' : (CAUSES_BY_CODE[code] ?? 'server');
}

/** Classifies a WebSocket close that the client, the network or the library initiated. */
export function causeOfSocketClose(code: number, reason: string): DisconnectCause {
  if (code !== 1006 || reason === ENGINE_CLOSE.invalidCloseCode) return 'client';
  const { drop } = classifyClose(code, reason);
  if (drop === null) return 'connection_lost';
  return drop === 'idle_timeout' ? drop : 'invalid_input';
}
