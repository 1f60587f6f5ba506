/**
 * Verifies password hashes of the form `scrypt$N$r$p$salt$hash` (base64 salt and hash), as printed by `lumesh config
 * hash`.
 */
import { scrypt, timingSafeEqual } from 'node:crypto';
import { SCRYPT_HASH } from '../../config/password-hash.js';
import { isError } from '../../errors.js';

/** Prevents excessive scrypt parameters from exhausting the node's memory. */
const MAX_MEMORY_BYTES = 256 * 1024 * 1024;

/** Resolves to true if `password` matches the hash, and to false if it does not or the hash is malformed. */
export function verifyScrypt(password: string, encoded: string): Promise<boolean> {
  const match = SCRYPT_HASH.exec(encoded);
  if (match === null) return Promise.resolve(false);
  const [N, r, p] = [Number(match[1]), Number(match[2]), Number(match[3])];
  const salt = Buffer.from(match[4], 'base64');
  const expected = Buffer.from(match[5], 'base64');
  return new Promise((resolve) => {
    try {
      scrypt(password, salt, expected.length, { N, r, p, maxmem: MAX_MEMORY_BYTES }, (error, hash) =>
        resolve(error === null && timingSafeEqual(hash, expected)),
      );
    } catch (error) {
      // The hash has parameters that scrypt does not accept.
      if (!isError(error, 'RangeError')) throw error;
      resolve(false);
    }
  });
}
