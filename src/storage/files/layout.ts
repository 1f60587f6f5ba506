/** The files of a data directory, including its format version and marker. See docs/internals/storage-format.md. */
import { join } from 'node:path';
import { StorageError, StoreDamage } from './errors.js';
import { namesIn, numberFileText, readNumberFile, removeTree, renameSynced, sync, writeSynced } from './files.js';

/** The format of a new or converted store. A store gets the latest format only when it needs it, which eases rollbacks. */
const FORMAT_VERSION = 2;
const LATEST_FORMAT = 4;

export const NAMES = {
  format: 'lumesh.format',
  /** The format file of a store that is being created. Its rename completes the creation. */
  pendingFormat: 'lumesh.format.new',
  marker: 'lumesh.marker',
  pendingMarker: 'lumesh.marker.new',
  lock: 'lumesh.lock',
  database: 'db',
  /** A database that is being created or recovered. It can be deleted at any start. */
  pendingDatabase: 'db.new',
  /** The database while its recovered successor is being renamed into place. */
  previousDatabase: 'db.old',
  /** The database in format 2 during a conversion or downgrade. It is the current one unless the format file says 1. */
  format2Database: 'db.v2',
  /** A database in format 1 that an interrupted `storage downgrade` of an earlier release has left. It can be deleted at any start. */
  format1Database: 'db.v1',
  uncheckedStarts: 'lumesh.unchecked',
  /** The dot keeps the file out of the backups of releases that do not know it. */
  checkedTable: '.lumesh.checked',
  removals: 'lumesh.removals',
  erasures: 'lumesh.erasures',
  suspect: 'lumesh.suspect',
  bypassed: 'lumesh.bypassed',
  owner: 'lumesh.owner',
  damaged: 'damaged',
  setAside: 'set-aside',
  /** The folder in which a restore builds its result. A directory that contains it is incomplete. */
  unfinishedRestore: 'unfinished-restore',
} as const;

export const INTERRUPTED_RESTORE = 'a restore into it is running or was interrupted; repeat `lumesh storage restore`';

const FORMAT_LABEL = 'lumesh storage format';
const MARKER_LABEL = 'synced batch';

/** Matches the names that file systems and tools create in an otherwise empty directory. */
const isIgnoredName = (name: string): boolean => /^(\..*|lost\+found)$/.test(name);

const PERMANENT_NAMES: readonly string[] = [NAMES.bypassed, NAMES.damaged, NAMES.setAside];
/** A copy of a store gets its own database, format file and marker. The remaining names concern only the original directory. */
const LOCAL_NAMES = Object.values<string>(NAMES).filter((name) => !PERMANENT_NAMES.includes(name));

/** Matches the other files that a backup copies. Unknown names match, so that it also has the files of future features. */
export const isPermanentName = (name: string): boolean =>
  !LOCAL_NAMES.includes(name) && !isIgnoredName(name) && !name.endsWith('.new');

/** Throws unless a backup may contain this path, which a node has sent. */
export function checkSentPath(path: string): void {
  const names = path.split(/[/\\]/);
  if (!isPermanentName(names[0]) || names.some((name) => /^\.{0,2}$|\0/.test(name)))
    throw new StorageError(`the node sent a file with the invalid name ${JSON.stringify(path)}`);
}

export const visibleNamesIn = async (directory: string): Promise<string[]> =>
  (await namesIn(directory)).filter((name) => !isIgnoredName(name));

/**
 * Returns true if the directory holds a store, intact or not, and false if a store can be created in it. Throws a
 * StorageError if it holds other files or a newer format. It changes nothing.
 */
export async function holdsStore(directory: string): Promise<boolean> {
  const names = await visibleNamesIn(directory);
  if (names.includes(NAMES.unfinishedRestore)) throw new StorageError(INTERRUPTED_RESTORE);
  if (names.includes(NAMES.format)) {
    await readFormat(directory).catch((error) => (error instanceof StoreDamage ? null : Promise.reject(error)));
    return true;
  }
  // The creation of a store was interrupted.
  if (names.includes(NAMES.pendingFormat)) return false;
  if (names.includes(NAMES.marker) || (names.includes(NAMES.lock) && names.includes(NAMES.database))) return true;
  const other = names.find((name) => name !== NAMES.lock);
  if (other === undefined || names.includes(NAMES.lock)) return false;
  throw new StorageError(
    `it contains ${JSON.stringify(other)} but no lumesh store; use an empty directory or the data directory of a node`,
  );
}

/** Returns the format version. Throws a StorageError if it is newer, and StoreDamage if the file is missing or altered. */
export async function readFormat(directory: string): Promise<number> {
  const version = await readNumberFile(join(directory, NAMES.format), FORMAT_LABEL);
  if (version <= LATEST_FORMAT) return version;
  throw new StorageError(
    `it has storage format ${version}, but this release reads only formats 1 to ${LATEST_FORMAT}; run a newer release of lumesh`,
  );
}

export const formatFileText = (version = FORMAT_VERSION): string => numberFileText(FORMAT_LABEL, version);

export async function writePendingFormat(directory: string, version = FORMAT_VERSION): Promise<void> {
  await writeSynced(join(directory, NAMES.pendingFormat), formatFileText(version));
  await sync(directory);
}

/** Replaces the format file atomically. */
export async function writeFormat(directory: string, version = FORMAT_VERSION): Promise<void> {
  await writePendingFormat(directory, version);
  await renameSynced(join(directory, NAMES.pendingFormat), join(directory, NAMES.format));
}

/** Returns the number of a batch that was synced. Throws StoreDamage if the marker is missing or altered. */
export const readMarker = (directory: string): Promise<number> =>
  readNumberFile(join(directory, NAMES.marker), MARKER_LABEL);

/** Replaces the marker atomically. The batch must be on disk already. */
export async function writeMarker(directory: string, batch: number): Promise<void> {
  const pending = join(directory, NAMES.pendingMarker);
  await writeSynced(pending, numberFileText(MARKER_LABEL, batch));
  await renameSynced(pending, join(directory, NAMES.marker));
}

/** Returns the path of the current database, which has another name if a start, conversion or downgrade was interrupted. */
export async function currentDatabase(directory: string): Promise<string | null> {
  const names = await namesIn(directory);
  const format = await readFormat(directory).catch((error) =>
    error instanceof StoreDamage ? null : Promise.reject(error),
  );
  const candidates: string[] = [NAMES.database, NAMES.previousDatabase];
  if (format !== null && format >= 2) candidates.unshift(NAMES.format2Database);
  else if (format === null) candidates.push(NAMES.format2Database);
  const name = candidates.find((one) => names.includes(one));
  return name === undefined ? null : join(directory, name);
}

/** Gives the current database its usual name, and deletes what an interrupted start, conversion or downgrade has left. */
export async function removeLeftovers(directory: string): Promise<void> {
  const [current, database] = [await currentDatabase(directory), join(directory, NAMES.database)];
  if (current !== null && current !== database) {
    await removeTree(database);
    await renameSynced(current, database);
  }
  const names = await namesIn(directory);
  const leftovers = [NAMES.previousDatabase, NAMES.pendingDatabase, NAMES.format1Database, NAMES.pendingFormat];
  for (const name of leftovers) await removeTree(join(directory, name));
  // Without an intact format file, it is unknown which database is the current one.
  if (names.includes(NAMES.format2Database) && (await readFormat(directory)) === 1)
    await removeTree(join(directory, NAMES.format2Database));
}
