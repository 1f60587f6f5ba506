/**
 * Notices that a node runs without its data directory, so that the directory is not trusted blindly when it returns. It
 * works only on one host, and a failure never stops the node. See docs/internals/storage-format.md "Bypassed stores".
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Log } from '../../core/ports.js';
import { DirectoryInUse, isExpected, isSystemError, orIfFailed, StorageError } from './errors.js';
import { createDirectory, namesIn } from './files.js';
import { NAMES } from './layout.js';
import { markBypassed } from './marks.js';

export interface StoreOwner {
  /** Values that stay the same when the node's `storage` settings change. */
  readonly identity: readonly (string | number)[];
  /** False if unrelated nodes on this host can have the same identity. Such a node leaves no pointer. */
  readonly isUnique: boolean;
}

/** The data directory of the image and of the systemd unit. */
const USUAL_DIRECTORY = '/var/lib/lumesh';
/** The number of other pointers that a start examines, to delete those whose store is gone. */
const MAX_EXAMINED = 64;

const keyOf = ({ identity }: StoreOwner): string => createHash('sha256').update(JSON.stringify(identity)).digest('hex');

const pointersIn = (env: NodeJS.ProcessEnv): string =>
  join(env.XDG_STATE_HOME || join(homedir(), '.local/state'), 'lumesh/stores');

const textOf = (path: string): Promise<string> => orIfFailed(readFile(path, 'utf8'), '');

/** Records in the directory which node uses it, and outside it where that node's directory is. */
export async function claimStore(
  directory: string,
  owner: StoreOwner,
  env: NodeJS.ProcessEnv,
  log: Log,
): Promise<void> {
  const key = keyOf(owner);
  try {
    await writeFile(join(directory, NAMES.owner), key);
    if (!owner.isUnique) return;
    const pointers = pointersIn(env);
    await createDirectory(pointers);
    await writeFile(join(pointers, key), directory);
    for (const name of (await namesIn(pointers)).slice(0, MAX_EXAMINED)) {
      const target = await textOf(join(pointers, name));
      if (target !== '' && !existsSync(target)) await rm(join(pointers, name), { force: true });
    }
  } catch (error) {
    if (!isSystemError(error)) throw error;
    log.debug('cannot record the location of the data directory', { error: (error as Error).message });
  }
}

/** Finds the stores that this node has used before, and marks those that no process is using. */
export async function markBypassedStores(owner: StoreOwner, env: NodeJS.ProcessEnv, log: Log): Promise<void> {
  const key = keyOf(owner);
  for (const directory of await candidatesFor(key, env)) {
    if ((await textOf(join(directory, NAMES.owner))) !== key) continue;
    const error = await mark(directory).catch((cause: Error) => (isExpected(cause) ? cause : Promise.reject(cause)));
    if (error instanceof DirectoryInUse) continue;
    log.warn(
      'this node has a data directory from an earlier run, but storage.directory is not set; clients cannot recover across this run if the directory is used again',
      { directory, ...(error === undefined ? {} : { error: error.message }) },
    );
  }
}

async function candidatesFor(key: string, env: NodeJS.ProcessEnv): Promise<Set<string>> {
  const candidates = new Set<string>();
  for (const parent of [...(env.STATE_DIRECTORY?.split(':') ?? []), USUAL_DIRECTORY]) {
    candidates.add(parent);
    for (const name of await orIfFailed(namesIn(parent), [])) candidates.add(join(parent, name));
  }
  try {
    candidates.add(await readFile(join(pointersIn(env), key), 'utf8'));
  } catch (error) {
    // The node has left no pointer, or its user has no home directory.
    if (!isSystemError(error)) throw error;
  }
  return candidates;
}

async function mark(directory: string): Promise<void> {
  // The lock needs LevelDB, which a node without a data directory otherwise does not load.
  const { lockDirectory } = await import('./lock.js').catch(({ message }: Error) => {
    throw new StorageError(`cannot load classic-level: ${message.split('\n', 1)[0]}`);
  });
  const unlock = await lockDirectory(directory);
  await markBypassed(directory).finally(unlock);
}
