/**
 * The exclusive lock of a data directory. Node.js cannot lock files, so the lock is that of an empty LevelDB database,
 * which the operating system releases when the process exits. The lock of the real database would not do, because that
 * database is closed and renamed during startup.
 */
import { mkdir, open as openFile, stat, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { locksFilesByOpening } from '../../runtime/platform.js';
import { type Database, openDatabase } from './database.js';
import { DirectoryInUse, isOutOfSpace, isSystemError, rootCause } from './errors.js';
import { createScratchDirectory, namesIn, removeTree } from './files.js';
import { NAMES } from './layout.js';

export type Unlock = () => Promise<void>;

/**
 * The directories that this process has locked. A second attempt must not reach LevelDB, which would open and close the
 * lock file, and closing any descriptor of a file releases the process's POSIX lock on it.
 */
const locked = new Set<string>();

/** Locks the directory. Throws a StorageError if it is in use. */
export function lockDirectory(directory: string): Promise<Unlock> {
  const path = join(directory, NAMES.lock);
  return lockWith(directory, async () => {
    try {
      return await openDatabase(path, { createIfMissing: true });
    } catch (error) {
      if (isHeld(error) || !isSystemError(error)) throw error;
      if (isOutOfSpace(error) && (await namesIn(path)).includes('LOCK')) return openOnFullDisk(path);
      // The database has no contents, so damage to it is repaired by creating it again.
      for (const name of await namesIn(path)) if (name !== 'LOCK') await removeTree(join(path, name));
      return openDatabase(path, { createIfMissing: true });
    }
  });
}

/** Locks the file without writing to its disk, so that a start can free space there. The lock outlasts the link. */
async function openOnFullDisk(path: string): Promise<Database> {
  const scratch = await createScratchDirectory();
  try {
    await symlink(join(path, 'LOCK'), join(scratch, 'LOCK'));
    return await openDatabase(scratch, { createIfMissing: true });
  } finally {
    await removeTree(scratch);
  }
}

/**
 * Locks the directory without changing it, through a link in the new directory `scratch`. Returns null if the lock file
 * is not writable, in which case it is unknown whether a node uses the directory.
 */
export async function lockReadOnly(directory: string, scratch: string): Promise<Unlock | null> {
  const path = join(directory, NAMES.lock);
  const hasLockFile = (await namesIn(path)).includes('LOCK');
  if (hasLockFile && locksFilesByOpening) return lockWith(directory, () => openFile(join(path, 'LOCK')));
  await mkdir(scratch);
  if (hasLockFile) await symlink(join(path, 'LOCK'), join(scratch, 'LOCK'));
  try {
    return await lockWith(directory, () => openDatabase(scratch, { createIfMissing: true }));
  } catch (error) {
    if (/LOCK: (Permission denied|Read-only file system)/.test(rootCause(error).message)) return null;
    throw error;
  }
}

async function lockWith(directory: string, open: () => Promise<{ close(): Promise<void> }>): Promise<Unlock> {
  const { dev, ino } = await stat(directory, { bigint: true });
  const identity = `${dev}:${ino}`;
  if (locked.has(identity)) throw new DirectoryInUse();
  locked.add(identity);
  try {
    const holder = await open();
    return () => holder.close().finally(() => locked.delete(identity));
  } catch (error) {
    locked.delete(identity);
    throw isHeld(error) ? new DirectoryInUse() : error;
  }
}

function isHeld(error: unknown): boolean {
  const { code, message } = rootCause(error);
  if (code === 'EBUSY') return locksFilesByOpening;
  // LevelDB reports the same code if the file system does not support locks.
  return code === 'LEVEL_LOCKED' && !/No locks available|not supported|not implemented/.test(message);
}
