/**
 * Centrifugo's error, disconnect and unsubscribe codes (https://centrifugal.dev/docs/server/codes). Clients act on
 * them: they retry after a temporary error and fetch a new token after "token expired". They reconnect after every
 * disconnect code except 3500-3999 and 4500-4999.
 */

export interface ErrorCode {
  readonly code: number;
  readonly message: string;
  readonly temporary?: boolean;
}

export const ERRORS = {
  internal: { code: 100, message: 'internal server error', temporary: true },
  unauthorized: { code: 101, message: 'unauthorized' },
  unknownChannel: { code: 102, message: 'unknown channel' },
  permissionDenied: { code: 103, message: 'permission denied' },
  methodNotFound: { code: 104, message: 'method not found' },
  alreadySubscribed: { code: 105, message: 'already subscribed' },
  limitExceeded: { code: 106, message: 'limit exceeded' },
  badRequest: { code: 107, message: 'bad request' },
  notAvailable: { code: 108, message: 'not available' },
  tokenExpired: { code: 109, message: 'token expired' },
  expired: { code: 110, message: 'expired' },
  tooManyRequests: { code: 111, message: 'too many requests', temporary: true },
  unrecoverablePosition: { code: 112, message: 'unrecoverable position' },
} as const satisfies Record<string, ErrorCode>;

/** Appends details to the standard message of an error. */
const withDetail = (error: ErrorCode, text: string): ErrorCode => ({ ...error, message: `${error.message}: ${text}` });
export const badRequest = (cause: string): ErrorCode => withDetail(ERRORS.badRequest, cause);
export const limitExceeded = (cause: string): ErrorCode => withDetail(ERRORS.limitExceeded, cause);
/** Returns the error for a node-wide limit. It is temporary, because a retry succeeds when other clients use less. */
export const nodeLimitExceeded = (cause: string): ErrorCode => ({ ...limitExceeded(cause), temporary: true });
export const permissionDenied = (cause: string): ErrorCode => withDetail(ERRORS.permissionDenied, cause);
export const notAvailable = (what: string): ErrorCode => withDetail(ERRORS.notAvailable, what);

export interface DisconnectCode {
  readonly code: number;
  readonly reason: string;
}

export const DISCONNECTS = {
  shutdown: { code: 3001, reason: 'shutdown' },
  serverError: { code: 3004, reason: 'internal server error' },
  expired: { code: 3005, reason: 'connection expired' },
  slow: { code: 3008, reason: 'slow' },
  insufficientState: { code: 3010, reason: 'insufficient state' },
  forceReconnect: { code: 3011, reason: 'force reconnect' },
  /**
   * Clients reconnect after this code. Centrifugo sends 3502, after which an app that was suspended while it connected,
   * or whose backend was slow, would never reconnect.
   */
  stale: { code: 3011, reason: 'stale' },
  noPong: { code: 3012, reason: 'no pong' },
  tooManyRequests: { code: 3013, reason: 'too many requests' },
  invalidToken: { code: 3500, reason: 'invalid token' },
  badRequest: { code: 3501, reason: 'bad request' },
  forceNoReconnect: { code: 3503, reason: 'force disconnect' },
  connectionLimit: { code: 3504, reason: 'connection limit' },
  channelLimit: { code: 3505, reason: 'channel limit' },
  permissionDenied: { code: 3507, reason: 'permission denied' },
  notAvailable: { code: 3508, reason: 'not available' },
} as const satisfies Record<string, DisconnectCode>;

/** Codes for subscriptions that the server ends. The client resubscribes automatically for codes from 2500. */
export const UNSUBSCRIBES = {
  server: { code: 2000, reason: 'server unsubscribe' },
  insufficientState: { code: 2500, reason: 'insufficient state' },
  expired: { code: 2501, reason: 'subscription expired' },
} as const satisfies Record<string, DisconnectCode>;

/** Converts an unsubscribe to the error for a pending subscribe. The error is temporary if the client should resubscribe. */
export const errorOfUnsubscribe = ({ code, reason }: DisconnectCode): ErrorCode =>
  withDetail(code >= UNSUBSCRIBES.insufficientState.code ? ERRORS.internal : ERRORS.permissionDenied, reason);

const BY_CODE = new Map<number, ErrorCode>(Object.values(ERRORS).map((error) => [error.code, error]));

/** Returns the error for a code from a script, with the script's message if it gave one. */
export function errorOf(code: number, message: string | null): ErrorCode {
  const known = BY_CODE.get(code);
  if (known === undefined) return { code, message: message ?? 'error' };
  return message === null ? known : { ...known, message };
}

const DISCONNECT_BY_CODE = new Map<number, DisconnectCode>(Object.values(DISCONNECTS).map((end) => [end.code, end]));

export function disconnectOf(code: number, reason: string | null): DisconnectCode {
  return { code, reason: reason ?? DISCONNECT_BY_CODE.get(code)?.reason ?? 'disconnect' };
}

/** The lowest disconnect code. Lower codes are errors in the reply to a command. */
export const MIN_DISCONNECT_CODE = 3000;
/** The highest WebSocket close code. */
export const MAX_DISCONNECT_CODE = 4999;

const DISCONNECT_BY_ERROR = new Map<number, DisconnectCode>([
  [ERRORS.tokenExpired.code, DISCONNECTS.expired],
  [ERRORS.expired.code, DISCONNECTS.expired],
  [ERRORS.tooManyRequests.code, DISCONNECTS.tooManyRequests],
  [ERRORS.permissionDenied.code, DISCONNECTS.permissionDenied],
]);

/** Converts an error to a disconnect, for unidirectional clients, which cannot receive error replies. */
export function disconnectOfError({ code }: ErrorCode): DisconnectCode {
  return DISCONNECT_BY_ERROR.get(code) ?? DISCONNECTS.serverError;
}
