/** Writes the new database of a conversion or a repair. */
import { dirname } from 'node:path';
import { type Database, openDatabase } from '../files/database.js';
import { damageOf, orIfFailed, StorageError } from '../files/errors.js';
import { checkRoom, removeTree, sync, syncFiles } from '../files/files.js';
import { checkTables } from '../records/checks.js';
import type { VerificationListener } from './progress.js';

const MIB = 1_048_576;

/** Throws a StorageError unless there is room for a database of this size and for the compactions while it is written. */
export const checkRoomForCopy = (directory: string, bytes: number, purpose: string): Promise<void> =>
  checkRoom(directory, bytes + Math.min(bytes, 128 * MIB) + MIB, purpose);

/**
 * Creates a database, verifies it and syncs it. `fill` writes the records and returns the function that checks them. If
 * anything fails, the database is deleted.
 */
export async function buildDatabase<T>(
  path: string,
  fill: (database: Database) => Promise<() => Promise<T>>,
  onVerified?: VerificationListener,
): Promise<T> {
  const onTable = (percent: number): void => onVerified?.({ part: 'tables', percent });
  await removeTree(path);
  try {
    const database = await openDatabase(path, { createIfMissing: true });
    const result = await fill(database)
      .then(async (check) => {
        // LevelDB ignores a failure to close its log, so records that are only there could pass the check and then be lost.
        await database.flush();
        return checkTables(database, onTable).then(check).catch(blameCopy);
      })
      .finally(() => database.close());
    await syncFiles(path);
    await sync(dirname(path));
    return result;
  } catch (error) {
    await orIfFailed(removeTree(path), undefined);
    throw error;
  }
}

/** Throws an error that concerns the new database. It is never StoreDamage, which would make a node discard the original. */
export function blameCopy(error: unknown): never {
  const damage = damageOf(error);
  throw damage === null ? error : new StorageError(`the new database failed its verification: ${damage.message}`);
}
