/** The directory of the backup of one machine. */
import { join } from 'node:path';
import { throwStorageError } from '../files/errors.js';
import { createDirectory } from '../files/files.js';
import { checkEmpty, moveResult, UNFINISHED_BACKUP, withWorkspace } from './workspace.js';

/** Lets `write` put one or more stores into a temporary directory, and moves them to `directory` only if all succeed. */
export async function writeBackupGroup<T>(directory: string, write: (result: string) => Promise<T>): Promise<T> {
  try {
    await checkEmpty(directory, [UNFINISHED_BACKUP], 'use a new or empty directory');
    return await withWorkspace(directory, UNFINISHED_BACKUP, async (workspace) => {
      const result = join(workspace, 'result');
      await createDirectory(result);
      const written = await write(result);
      await moveResult(workspace, result);
      return written;
    });
  } catch (error) {
    return throwStorageError(`cannot write a backup to ${directory}`, directory, error);
  }
}
