/** Reads the system files that only some machines have, such as those in /proc. */
import { readFileSync } from 'node:fs';

/** Returns an empty string if the file is missing or forbidden, or if the process has run out of descriptors. */
export function readOptional(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}
