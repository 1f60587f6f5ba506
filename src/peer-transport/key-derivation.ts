/**
 * Derives handshake keys from the cluster secrets with scrypt. An attacker who poses as a listener receives a dialer's
 * proof and can test guesses against it offline, so each guess must be expensive.
 */
import { createHash, scrypt } from 'node:crypto';
import { promisify } from 'node:util';

/** The key of the current secret, followed during a rotation by the key of the previous secret. */
export type Keys = readonly [Buffer, ...Buffer[]];

/** Maximum number of proofs accepted from a peer. */
export const MAX_KEYS = 2;

/** scrypt parameters (RFC 7914). Each derivation uses 32 MB. */
const COST = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 };
const KEY_BYTES = 32;
const derive = promisify<string, string, number, object, Buffer>(scrypt);

/** Caches derived keys by a hash of their inputs, because nodes in one process often share a secret. */
const cache = new Map<string, Promise<Buffer>>();
const MAX_CACHED_KEYS = 16;

/**
 * Returns the keys for the current secret and, if set, the previous one. An empty secret provides no authentication.
 */
export async function deriveKeys(cluster: string, secret: string, previous = ''): Promise<Keys> {
  const own = await keyOf(cluster, secret);
  return previous === '' || previous === secret ? [own] : [own, await keyOf(cluster, previous)];
}

function keyOf(cluster: string, secret: string): Promise<Buffer> {
  if (secret === '') return Promise.resolve(Buffer.alloc(0));
  const name = createHash('sha256')
    .update(JSON.stringify([cluster, secret]))
    .digest('base64');
  let key = cache.get(name);
  if (key === undefined) {
    if (cache.size >= MAX_CACHED_KEYS) cache.clear();
    key = derive(secret, `lumesh peer ${cluster}`, KEY_BYTES, COST);
    cache.set(name, key);
  }
  return key;
}
