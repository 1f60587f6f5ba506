/**
 * Verifies password hashes of the form `scrypt$N$r$p$salt$hash` (base64 salt and hash), as printed by `lumesh config
 * hash`.
 */
import { scrypt, timingSafeEqual } from 'node:crypto';

/** Prevents excessive scrypt parameters from exhausting the node's memory. */
const MAX_MEMORY_BYTES = 256 * 1024 * 1024;

/** Resolves to true if `password` matches the hash, and to false if it does not or the hash is malformed. */
export function verifyScrypt(password: string, encoded: string): Promise<boolean> {
  // Require a hash of at least 16 bytes, because a truncated hash would also match other passwords.
  const match = /^scrypt\$(\d{1,8})\$(\d{1,3})\$(\d{1,3})\$([A-Za-z0-9+/]+=*)\$([A-Za-z0-9+/]{22,}=*)$/.exec(encoded);
  if (match === null) return Promise.resolve(false);
  const [N, r, p] = [Number(match[1]), Number(match[2]), Number(match[3])];
  const salt = Buffer.from(match[4], 'base64');
  const expected = Buffer.from(match[5], 'base64');
  return new Promise((resolve) => {
    try {
      scrypt(password, salt, expected.length, { N, r, p, maxmem: MAX_MEMORY_BYTES }, (error, hash) =>
        resolve(error === null && timingSafeEqual(hash, expected)),
      );
    } catch {
      resolve(false);
    }
  });
}
