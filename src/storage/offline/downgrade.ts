/** Prepares a stopped node's data directory for an earlier release. */
import { damageOf, StorageError, throwStorageError } from '../files/errors.js';
import { holdsStore, removeLeftovers } from '../files/layout.js';
import { lockDirectory } from '../files/lock.js';
import { downgradeRevocations } from '../files/revocation-file.js';

/** Runs a conversion while the directory is locked. Rejects with a StorageError, and the store then stays usable. */
export async function runDowngrade<T>(directory: string, convert: () => Promise<T>): Promise<T> {
  try {
    if (!(await holdsStore(directory))) throw new StorageError('it does not exist or holds no lumesh store');
    const unlock = await lockDirectory(directory);
    return await removeLeftovers(directory)
      .then(() => downgradeRevocations(directory))
      .then(convert)
      .finally(unlock);
  } catch (error) {
    const damaged = damageOf(error) === null ? '' : ', which is damaged';
    return throwStorageError(`cannot downgrade ${directory}${damaged}`, directory, error);
  }
}
