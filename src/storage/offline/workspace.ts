/** The folder in which a backup or a restore builds its result. A command that was terminated never blocks the next one. */
import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { DirectoryInUse, orIfFailed, StorageError } from '../files/errors.js';
import {
  createDirectory,
  namesIn,
  removeTree,
  renameSynced,
  sync,
  unlessMissing,
  writeSynced,
} from '../files/files.js';
import { NAMES, visibleNamesIn } from '../files/layout.js';
import { lockDirectory } from '../files/lock.js';

export const UNFINISHED_BACKUP = 'unfinished-backup';
/** Lists the names that are being moved from the workspace to its parent. */
const MOVING = 'moving';
/** A directory counts as a complete store only once it has these files. */
const MOVED_LAST: readonly string[] = [NAMES.format, NAMES.marker];

/** Runs `work` while the folder `name` in `directory` is empty and locked, and deletes that folder afterwards. */
export async function withWorkspace<T>(
  directory: string,
  name: string,
  work: (workspace: string) => Promise<T>,
): Promise<T> {
  const workspace = join(directory, name);
  await createDirectory(workspace);
  const unlock = await lockDirectory(workspace).catch((error) => {
    throw error instanceof DirectoryInUse ? new StorageError('another command is writing to it') : error;
  });
  const empty = async (): Promise<void> => {
    for (const moved of await namesBeingMoved(workspace)) await removeTree(join(directory, moved));
    for (const one of await namesIn(workspace)) if (one !== NAMES.lock) await removeTree(join(workspace, one));
  };
  try {
    await empty();
    return await work(workspace);
  } finally {
    await orIfFailed(empty(), undefined).finally(unlock);
    await orIfFailed(
      removeTree(workspace).then(() => sync(directory)),
      undefined,
    );
  }
}

/** Rejects with a StorageError unless the directory is missing, empty, or has only what an interrupted command has left. */
export async function checkEmpty(directory: string, leftovers: readonly string[], remedy: string): Promise<void> {
  const names = await visibleNamesIn(directory);
  const ignored = [...leftovers];
  for (const name of leftovers) ignored.push(...(await namesBeingMoved(join(directory, name))));
  const other = names.find((name) => !ignored.includes(name));
  if (other !== undefined) throw new StorageError(`it contains ${JSON.stringify(other)}; ${remedy}`);
}

/** Moves the contents of `result` to the parent of the workspace. The next command undoes an interrupted move. */
export async function moveResult(workspace: string, result: string): Promise<void> {
  const names = (await namesIn(result)).sort((a, b) => MOVED_LAST.indexOf(a) - MOVED_LAST.indexOf(b));
  await writeSynced(join(workspace, MOVING), names.join('\n'));
  await sync(workspace);
  for (const name of names) await renameSynced(join(result, name), join(workspace, '..', name));
  await removeTree(join(workspace, MOVING));
  await sync(workspace);
}

async function namesBeingMoved(workspace: string): Promise<string[]> {
  const text = (await unlessMissing(readFile(join(workspace, MOVING), 'utf8'))) ?? '';
  return text.split('\n').filter((name) => /^\w/.test(name) && name === basename(name));
}
