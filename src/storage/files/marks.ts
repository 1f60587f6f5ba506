/** Small files in a data directory through which one start of a node informs the next. */
import { closeSync, fsyncSync, openSync, writeFileSync } from 'node:fs';
import { readFile, rename, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { isSystemError, orIfFailed, StoreDamage } from './errors.js';
import { namesIn, numberFileText, readNumberFile, removeTree, sync, unlessMissing, writeSynced } from './files.js';
import { NAMES } from './layout.js';

const SYNCED = 'SYNCED';
const HEALED = 'HEALED';
const CHECKPOINT = 'VERIFIED';
const STARTS_LABEL = 'unchecked starts';
const TABLE_LABEL = 'checked table';

/** Returns null if the file is missing or was only partly written. */
const readMark = (path: string, label: string): Promise<number | null> =>
  readNumberFile(path, label).catch((error) => (error instanceof StoreDamage ? null : Promise.reject(error)));

/**
 * Returns the number of starts in a row that ended abruptly before they had checked the tables. A damaged table can crash
 * the process before the scrub reaches it. Returns null if the file was only partly written.
 */
export async function readUncheckedStarts(directory: string): Promise<number | null> {
  if (!(await namesIn(directory)).includes(NAMES.uncheckedStarts)) return 0;
  return readMark(join(directory, NAMES.uncheckedStarts), STARTS_LABEL);
}

export async function writeUncheckedStarts(directory: string, starts: number): Promise<void> {
  const path = join(directory, NAMES.uncheckedStarts);
  if (starts > 0) return writeSynced(path, numberFileText(STARTS_LABEL, starts));
  await removeTree(path);
  await writeCheckedTable(directory, null);
}

/** Returns the number of the last table that the starts after crashes have checked, or null. */
export const readCheckedTable = (directory: string): Promise<number | null> =>
  readMark(join(directory, NAMES.checkedTable), TABLE_LABEL);

export function writeCheckedTable(directory: string, table: number | null): Promise<void> {
  const path = join(directory, NAMES.checkedTable);
  return table === null ? removeTree(path) : writeSynced(path, numberFileText(TABLE_LABEL, table));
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
  for (const name of [NAMES.suspect, NAMES.uncheckedStarts, NAMES.checkedTable])
    await removeTree(join(directory, name));
}

/** LevelDB replaces this file only when it opens a database, and any copy or restore changes its identity. */
async function identityOf(database: string): Promise<string> {
  const current = await unlessMissing(stat(join(database, 'CURRENT'), { bigint: true }));
  return `${current?.ino} ${current?.ctimeNs}\n`;
}

const hasMark = async (database: string, name: string): Promise<boolean> =>
  (await orIfFailed(readFile(join(database, name), 'utf8'), null)) === (await identityOf(database));

/**
 * Records that all tables of an open database are on disk, and that their split versions are healed. LevelDB syncs the tables
 * that it adds later. A start of an earlier release, which can split versions again, does not keep the second mark.
 */
export async function markRecovered(database: string): Promise<void> {
  for (const name of [SYNCED, HEALED]) await writeFile(join(database, name), await identityOf(database));
}

/** Returns false if the tables may exist only in the page cache, for example after a restore from a backup. */
export const isMarkedSynced = (database: string): Promise<boolean> => hasMark(database, SYNCED);

export const isMarkedHealed = (database: string): Promise<boolean> => hasMark(database, HEALED);

/** The checksum covers the identity of the database, so a checkpoint is not valid for a copy. */
const checkpointText = async (database: string, json: string): Promise<string> =>
  `${json}\n${crc32(json + (await identityOf(database)))}\n`;

/**
 * Saves the position of a verification, unless the disk refuses the write. A successful start of any release replaces the
 * directory of the database, so the position never outlives the contents that it describes.
 */
export async function writeCheckpoint(database: string, checkpoint: object): Promise<void> {
  const path = join(database, CHECKPOINT);
  const written = writeFile(`${path}.new`, await checkpointText(database, JSON.stringify(checkpoint)));
  await orIfFailed(
    written.then(() => rename(`${path}.new`, path)),
    undefined,
  );
}

export const removeCheckpoint = (database: string): Promise<void> =>
  orIfFailed(removeTree(join(database, CHECKPOINT)), undefined);

/** Returns the value that was given to `writeCheckpoint`, or null. */
export async function readCheckpoint<Checkpoint>(database: string): Promise<Checkpoint | null> {
  const text = await orIfFailed(readFile(join(database, CHECKPOINT), 'utf8'), '');
  const [json] = text.split('\n');
  return text === (await checkpointText(database, json)) ? JSON.parse(json) : null;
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
