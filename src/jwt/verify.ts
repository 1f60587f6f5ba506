/** Verifies JSON Web Tokens (RFC 7519) with jose: the signature, validity period, issuer and audience. */
import { base64url, errors, type JWTClaimVerificationOptions, jwtVerify, UnsecuredJWT } from 'jose';
import { payloadIfSigned } from './hmac.js';
import { KeysUnavailable } from './jwks.js';
import { numericTime, withNumericTimes } from './time-claims.js';
import { type FoundKeys, importKey, Rejected, type VerificationKey, WrongClaim } from './verification-key.js';

export interface TokenOptions {
  readonly issuer?: readonly string[];
  readonly audience?: readonly string[];
  readonly algorithms?: readonly string[];
  /** Allowed clock skew in seconds. */
  readonly clockTolerance?: number;
  /** How many seconds before its `nbf` a token is accepted. Unlike `clockTolerance`, it does not prolong a token. */
  readonly earlySeconds?: number;
  /** Replaces the system time. */
  readonly currentDate?: Date;
}

/** Many issuers set `nbf` to their current time, so a clock that is slightly ahead would make fresh tokens invalid. */
const DEFAULT_EARLY_SECONDS = 5;

/** Verifies a token and returns its claims as JSON. `key` can be in any format that `importKey` accepts. */
export async function verifyToken(token: string, key: Buffer, options: TokenOptions): Promise<Buffer | Rejected> {
  const usable = importKey(key);
  return usable instanceof Rejected ? usable : verifyWith(token, usable, options);
}

export async function verifyWith(
  token: string,
  key: VerificationKey | FoundKeys,
  options: TokenOptions,
): Promise<Buffer | Rejected> {
  const algorithms = options.algorithms ?? key.algorithms;
  for (const name of algorithms) {
    if (!key.algorithms.includes(name)) {
      return new Rejected(`algorithm ${name} is not supported by this key, which allows ${key.algorithms.join(', ')}`);
    }
  }
  const checks = {
    algorithms: [...algorithms],
    ...(options.issuer ? { issuer: [...options.issuer] } : {}),
    ...(options.audience ? { audience: [...options.audience] } : {}),
    clockTolerance: options.clockTolerance ?? 0,
    currentDate: options.currentDate,
  };
  const earlySeconds = options.earlySeconds ?? options.clockTolerance ?? DEFAULT_EARLY_SECONDS;
  try {
    const verifying = 'find' in key ? jwtVerify(token, key.find, checks) : verifyWithKey(token, key, checks);
    const payload = (): Buffer => Buffer.from(token.split('.')[1], 'base64url');
    return await verifying.then(payload, (error) => {
      recheckTimes(error, checks, earlySeconds);
      return withNumericTimes(payload());
    });
  } catch (error) {
    if (error instanceof KeysUnavailable) return new Rejected(error.message, 'keys_unavailable');
    // jose reports an RSA key of fewer than 2,048 bits as a TypeError.
    const isWeakKey = error instanceof TypeError && error.message.includes('modulusLength');
    if (!(error instanceof errors.JOSEError) && !isWeakKey) return Rejected.unexpected(error);
    if (error instanceof errors.JWTClaimValidationFailed && (error.claim === 'iss' || error.claim === 'aud')) {
      const expected = (error.claim === 'iss' ? options.issuer : options.audience) ?? [];
      return new WrongClaim({ claim: error.claim, expected, actual: error.payload[error.claim] });
    }
    const isEarly =
      error instanceof errors.JWTClaimValidationFailed && error.claim === 'nbf' && error.reason !== 'invalid';
    return new Rejected(explain(error), isEarly || error instanceof errors.JWTExpired ? 'expired' : 'invalid');
  }
}

async function verifyWithKey(
  token: string,
  { key }: VerificationKey,
  checks: JWTClaimVerificationOptions & { algorithms: string[] },
): Promise<unknown> {
  const payload = payloadIfSigned(token, key, checks.algorithms);
  return payload === null ? jwtVerify(token, key, checks) : checkClaims(payload, checks);
}

const UNSECURED_HEADER = base64url.encode('{"alg":"none"}');

/** Checks the claims of a payload whose signature has been verified. Throws the same errors as `jwtVerify`. */
function checkClaims(payload: string, checks: JWTClaimVerificationOptions): void {
  UnsecuredJWT.decode(`${UNSECURED_HEADER}.${payload}.`, checks);
}

/**
 * Accepts three things that jose refuses: a time claim of null, which many libraries write for a token without an expiry, a time
 * in a string, and an `nbf` that is slightly in the future. jose checks claims only after the signature, so the claims in its
 * error are authentic. They are adjusted and checked again. Any other error is rethrown.
 */
function recheckTimes(error: unknown, checks: JWTClaimVerificationOptions, earlySeconds: number): void {
  if (!(error instanceof errors.JWTClaimValidationFailed)) throw error;
  const { iss, aud } = error.payload;
  const [exp, nbf, iat] = [error.payload.exp, error.payload.nbf, error.payload.iat].map(numericTime);
  const now = checks.currentDate?.getTime() ?? Date.now();
  const hasBegun = nbf === null || (typeof nbf === 'number' && nbf <= now / 1000 + earlySeconds);
  const claims = { iss, aud, exp: exp ?? undefined, nbf: hasBegun ? undefined : nbf, iat: iat ?? undefined };
  checkClaims(base64url.encode(JSON.stringify(claims)), checks);
}

function explain(error: Error): string {
  if (error instanceof errors.JWTExpired) return 'the token has expired';
  if (error instanceof errors.JWTClaimValidationFailed) {
    if (error.claim === 'nbf' && error.reason !== 'invalid') return 'the token is not valid yet';
    if (error.reason === 'invalid') return `the token's ${error.claim} must be a time in Unix seconds`;
    return error.reason === 'missing'
      ? `the token has no ${error.claim}`
      : `the token's ${error.claim} does not have the expected value`;
  }
  if (error instanceof errors.JWSSignatureVerificationFailed) return 'the signature does not match';
  if (error instanceof errors.JOSEAlgNotAllowed) return "the token's algorithm is not allowed with this key";
  return `not a valid token: ${error.message}`;
}
