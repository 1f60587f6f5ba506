/** Explains why a command has found no store in a directory. Tools such as restic restore a backup with its whole path. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { orIfFailed, StorageError } from '../files/errors.js';
import { holdsStore, NAMES, visibleNamesIn } from '../files/layout.js';
import { BACKUP_NAME, MANIFEST } from './cluster-backup/manifest.js';

/** The search must end soon even in the root of a file system. */
const MAX_SEARCHED = 1000;
const MAX_NAMED = 5;

/** Rejects with a StorageError unless the directory holds a store, intact or not. */
export async function requireStore(directory: string): Promise<void> {
  const names = await visibleNamesIn(directory);
  const isUsed = [NAMES.format, NAMES.marker, NAMES.lock, NAMES.unfinishedRestore].some((name) => names.includes(name));
  if (!isUsed || !(await holdsStore(directory))) throw await noStoreIn(directory);
}

export async function noStoreIn(directory: string): Promise<StorageError> {
  const below = await backupsBelow(directory);
  if (below.length > 0)
    return new StorageError(
      `it holds no lumesh store or backup itself; name a directory below it that has one: ${below.join(', ')}`,
    );
  const [name] = await visibleNamesIn(directory);
  return new StorageError(
    name === undefined
      ? 'it does not exist or holds no lumesh store or backup'
      : `it contains ${JSON.stringify(name)} but no lumesh store or backup`,
  );
}

const marksBackup = (name: string): boolean =>
  [MANIFEST, NAMES.format, 'worker-1'].includes(name) || BACKUP_NAME.test(name);

/** Searches breadth first, and skips symbolic links and the folders of interrupted commands. */
async function backupsBelow(directory: string): Promise<string[]> {
  const found: string[] = [];
  const queue = [directory];
  for (const path of queue) {
    const entries = await orIfFailed(readdir(path, { withFileTypes: true }), []);
    if (path !== directory && entries.some(({ name }) => marksBackup(name))) found.push(path);
    else
      for (const { name } of entries.filter((entry) => entry.isDirectory()))
        if (!name.startsWith('unfinished-') && queue.length < MAX_SEARCHED) queue.push(join(path, name));
  }
  return found.slice(0, MAX_NAMED);
}
