/** Explains a permission error that is caused by a file of another user, as after a restore with `docker cp`. */
import { existsSync, statSync } from 'node:fs';
import { dirname, sep } from 'node:path';

/** Returns the owner of the path, or of the directory that contains it, with the fix. It is undefined if both are ours. */
export function ownerRemedy(path: string, directory: string): string | undefined {
  const [uid, gid] = [process.geteuid?.(), process.getegid?.()];
  const isInside = (one: string): boolean => `${one}${sep}`.startsWith(`${directory}${sep}`);
  let visible = path;
  while (!existsSync(visible) && visible !== dirname(visible)) visible = dirname(visible);
  for (const one of [visible, ...[dirname(visible)].filter(isInside)]) {
    const owner = statSync(one, { throwIfNoEntry: false })?.uid;
    if (owner === undefined || uid === undefined || owner === uid) continue;
    const chown = `chown -R ${uid}:${gid} ${quoted(directory)}`;
    const fix = isInside(one) ? `run \`${chown}\` as root` : `as root, create the directory and run \`${chown}\``;
    return `${one} belongs to user ID ${owner}, but lumesh runs as user ID ${uid}; ${fix}`;
  }
  return undefined;
}

const quoted = (path: string): string => (/^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`);
