/** Small files in a data directory through which one start of a node informs the next. */
import { closeSync, fsyncSync, openSync, writeFileSync } from 'node:fs';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isSystemError, orIfFailed, StoreDamage } from './errors.js';
import { namesIn, numberFileText, readNumberFile, removeTree, sync, unlessMissing, writeSynced } from './files.js';
import { NAMES } from './layout.js';

const SYNCED = 'SYNCED';
const STARTS_LABEL = 'unchecked starts';

/**
 * Returns the number of starts in a row that ended abruptly before they had checked the tables. A damaged table can crash
 * the process before the scrub reaches it. A file that was only partly written counts as many such starts.
 */
export async function readUncheckedStarts(directory: string): Promise<number> {
  if (!(await namesIn(directory)).includes(NAMES.uncheckedStarts)) return 0;
  return readNumberFile(join(directory, NAMES.uncheckedStarts), STARTS_LABEL).catch((error) =>
    error instanceof StoreDamage ? Number.POSITIVE_INFINITY : Promise.reject(error),
  );
}

export function writeUncheckedStarts(directory: string, starts: number): Promise<void> {
  const path = join(directory, NAMES.uncheckedStarts);
  return starts === 0 ? removeTree(path) : writeSynced(path, numberFileText(STARTS_LABEL, starts));
}

/** Makes the next start verify the whole store. It is synchronous, because the process may be about to exit. */
export function markSuspect(directory: string, reason: string): void {
  try {
    const descriptor = openSync(join(directory, NAMES.suspect), 'w');
    try {
      writeFileSync(descriptor, reason);
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  } catch (error) {
    // The scrub of the next start finds the damage again.
    if (!isSystemError(error)) throw error;
  }
}

/** Returns the reason that was given to `markSuspect`, or null. */
export const readSuspicion = (directory: string): Promise<string | null> =>
  unlessMissing(readFile(join(directory, NAMES.suspect), 'utf8'));

/** Removes the marks that ask for a verification. */
export async function markVerified(directory: string): Promise<void> {
  for (const name of [NAMES.suspect, NAMES.uncheckedStarts]) await removeTree(join(directory, name));
}

/** LevelDB replaces this file only when it opens a database, and any copy or restore changes its identity. */
async function identityOf(database: string): Promise<string> {
  const current = await unlessMissing(stat(join(database, 'CURRENT'), { bigint: true }));
  return `${current?.ino} ${current?.ctimeNs}\n`;
}

/** Records that all tables of an open database are on disk. LevelDB syncs those that it adds later. */
export async function markSynced(database: string): Promise<void> {
  await writeFile(join(database, SYNCED), await identityOf(database));
}

/** Returns false if the tables may exist only in the page cache, for example after a restore from a backup. */
export async function isMarkedSynced(database: string): Promise<boolean> {
  return (await orIfFailed(readFile(join(database, SYNCED), 'utf8'), null)) === (await identityOf(database));
}

/** Records that a release with erasures has opened the directory. Returns true if one had opened it before. */
export async function markErasures(directory: string): Promise<boolean> {
  if ((await namesIn(directory)).includes(NAMES.erasures)) return true;
  await writeSynced(join(directory, NAMES.erasures), '');
  await sync(directory);
  return false;
}

/** Records that the node has run without this directory. */
export async function markBypassed(directory: string): Promise<void> {
  await writeSynced(join(directory, NAMES.bypassed), '');
  await sync(directory);
}

export async function unmarkBypassed(directory: string): Promise<void> {
  await removeTree(join(directory, NAMES.bypassed));
  await sync(directory);
}
