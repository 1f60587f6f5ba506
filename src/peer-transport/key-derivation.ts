/**
 * What the nodes of a cluster prove to know: keys made of its secrets, slowly. Who only pretends to listen gets a proof of the
 * dialer, and may try secrets on it for as long as it likes; so each try has to cost what scrypt costs.
 */
import { createHash, scrypt } from 'node:crypto';
import { promisify } from 'node:util';

/** The key of the secret in force, then that of the one before it while a secret is being changed. */
export type Keys = readonly [Buffer, ...Buffer[]];

/** More are taken from nobody. */
export const MAX_KEYS = 2;

/** RFC 7914: 32 MB and some 70 ms for each, once per process. */
const COST = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 };
const KEY_BYTES = 32;
const derive = promisify<string, string, number, object, Buffer>(scrypt);

/** Keys that were made in this process, by what they were made of: nodes of one process often share a secret. */
const made = new Map<string, Promise<Buffer>>();
const MAX_MADE = 16;

/** The keys of a cluster's secrets, the one in force first; empty ones beside it are left out. An empty secret keeps nobody out. */
export async function deriveKeys(cluster: string, secret: string, previous = ''): Promise<Keys> {
  const own = await keyOf(cluster, secret);
  return previous === '' || previous === secret ? [own] : [own, await keyOf(cluster, previous)];
}

function keyOf(cluster: string, secret: string): Promise<Buffer> {
  if (secret === '') return Promise.resolve(Buffer.alloc(0));
  const name = createHash('sha256')
    .update(JSON.stringify([cluster, secret]))
    .digest('base64');
  let key = made.get(name);
  if (key === undefined) {
    if (made.size >= MAX_MADE) made.clear();
    key = derive(secret, `lumesh peer ${cluster}`, KEY_BYTES, COST);
    made.set(name, key);
  }
  return key;
}
