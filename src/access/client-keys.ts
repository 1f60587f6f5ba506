/** Scopes the idempotency keys that clients supply, so that a client cannot suppress the writes of other users or backends. */
import { createHash } from 'node:crypto';

/** 132 bits of the hash. */
const HASH_CHARACTERS = 22;

/**
 * Returns the key that the cluster stores. It is a hash, which keeps the user ID out of the key index. An anonymous client
 * has no identity that survives a reconnect, so its key applies only to writes with the same `content`.
 * Durable channels store the result, so the derivation must not change.
 */
export function scopeClientKey(key: string, user: string, content: readonly (string | Uint8Array)[]): string {
  const hash = createHash('sha256');
  for (const part of [key, user, ...(user === '' ? content : [])])
    hash.update(`${Buffer.byteLength(part)}:`).update(part);
  return `client-${hash.digest('base64url').slice(0, HASH_CHARACTERS)}`;
}
