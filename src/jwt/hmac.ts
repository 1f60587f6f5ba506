/** Checks HMAC signatures synchronously. jose uses WebCrypto, whose thread pool costs much more than the HMAC itself. */
import { createHmac, type KeyObject, timingSafeEqual } from 'node:crypto';
import { parseJsonOrNull } from '../core/util/json.js';

const HASHES = new Map([
  ['HS256', 'sha256'],
  ['HS384', 'sha384'],
  ['HS512', 'sha512'],
]);
const PLAIN_PARAMETERS = ['alg', 'typ', 'kid'];
const COMPACT = /^([\w-]{1,512})\.([\w-]+)\.([\w-]+)$/;

/**
 * Returns the encoded payload of a token that has a plain header and a valid HMAC signature. Returns null for every other
 * token, which jose must then verify or reject.
 */
export function payloadIfSigned(token: string, key: KeyObject, algorithms: readonly string[]): string | null {
  const parts = key.type === 'secret' ? COMPACT.exec(token) : null;
  if (parts === null) return null;
  const [, encodedHeader, payload, signature] = parts;
  const header = (parseJsonOrNull(Buffer.from(encodedHeader, 'base64url').toString()) ?? {}) as { alg?: unknown };
  const hash = HASHES.get(algorithms.find((name) => name === header.alg) ?? '');
  if (hash === undefined || !Object.keys(header).every((name) => PLAIN_PARAMETERS.includes(name))) return null;
  const expected = createHmac(hash, key).update(`${encodedHeader}.${payload}`).digest('base64url');
  const isValid =
    signature.length === expected.length && timingSafeEqual(Buffer.from(signature), Buffer.from(expected));
  return isValid ? payload : null;
}
