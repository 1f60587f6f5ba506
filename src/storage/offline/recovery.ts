/**
 * Reads and verifies a store without changing it. Opening a LevelDB database rewrites it and deletes whatever it cannot
 * read, so LevelDB only opens a working copy, which consists mostly of links to the original files.
 */
import { mkdir, readFile, rename, stat, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { invariant } from '../../errors.js';
import { type Database, openDatabase, readDiagnostics } from '../files/database.js';
import { damageOf, isExpected, StorageError, StoreDamage } from '../files/errors.js';
import {
  createScratchDirectory,
  namesIn,
  removeDatabase,
  removeTree,
  renameSynced,
  sync,
  syncFiles,
} from '../files/files.js';
import { currentDatabase, NAMES, readFormat, readMarker } from '../files/layout.js';
import { readLogFile } from '../files/leveldb/log-file.js';
import { type ListedTable, readManifest, shortenManifest, tablesOfChange } from '../files/leveldb/manifest.js';
import type { StoredVersion } from '../files/leveldb/version.js';
import { linkIntoScratch, linkOrCopy, supportsHardLinks } from '../files/links.js';
import { isMarkedHealed, isMarkedSynced } from '../files/marks.js';
import { checkTable } from '../files/table-checksums.js';
import type { VerificationListener } from './progress.js';
import { findSplitVersions, rewriteVersions } from './split-versions.js';

export interface RecoveryOptions {
  /** The path at which the working copy is created. It holds the recovered database afterwards. */
  readonly workingCopy: string;
  /** Makes a file available in the working copy. LevelDB only reads and unlinks it. */
  link(from: string, to: string): Promise<void>;
  /** Replaces the check of all tables. It runs before LevelDB reads any of them. */
  checkTables?(names: readonly string[]): Promise<void>;
  readonly onProgress?: VerificationListener;
  /** Called with the number of records that the working copy has written again, if there are any (split-versions.ts). */
  onHealed?(records: number): void;
  /** Called with the size of the manifest, before it is read. */
  onManifest?(bytes: number): void;
}

/** Checks the records of a recovered database. `marker` is the number of a batch that it must contain. */
export type RecordCheck<T> = (
  database: Database,
  marker: number,
  format: number,
  onProgress?: VerificationListener,
) => Promise<T>;

interface ManifestFile {
  readonly name: string;
  readonly file: Buffer;
}

const TABLE_NAME = /^\d+\.ldb$/;
const LOG_NAME = /^\d+\.log$/;

/** Returns the result of `check`. Throws StoreDamage if the store is damaged, and any other error if that is unknown. */
export async function recover<T>(directory: string, options: RecoveryOptions, check: RecordCheck<T>): Promise<T> {
  const format = await readFormat(directory);
  const marker = await readMarker(directory);
  const original = await currentDatabase(directory);
  if (original === null) throw new StoreDamage(`the directory ${NAMES.database} is missing`);
  try {
    const splitVersions = await createWorkingCopy(original, options);
    const database = await openDatabase(options.workingCopy);
    try {
      await checkLogsWereRead(options.workingCopy);
      if (splitVersions.length > 0) {
        await rewriteVersions(database, splitVersions);
        options.onHealed?.(splitVersions.length);
      }
      return await check(database, marker, format, options.onProgress);
    } finally {
      await database.close();
    }
  } catch (error) {
    const damage = damageOf(error);
    throw damage === null ? error : new StoreDamage(damage.message.replace(options.workingCopy, original));
  }
}

/** Returns the space that a working copy needs without hard links. A log counts twice, because LevelDB converts it to a table. */
export async function sizeOfFullCopy(database: string): Promise<number> {
  let bytes = 0;
  for (const name of await namesIn(database))
    bytes += (await stat(join(database, name))).size * (LOG_NAME.test(name) ? 2 : 1);
  return bytes;
}

/** Syncs the working copy in the data directory, and makes it the current database. */
export async function adoptWorkingCopy(directory: string): Promise<void> {
  const pathOf = (name: string): string => join(directory, name);
  const [database, previous, workingCopy] = [NAMES.database, NAMES.previousDatabase, NAMES.pendingDatabase].map(pathOf);
  // Syncing thousands of tables would take seconds. Without hard links, the tables of the working copy are new files.
  const areTablesSynced = (await isMarkedSynced(database)) && (await supportsHardLinks(directory));
  await syncFiles(workingCopy, (name) => !(areTablesSynced && name.endsWith('.ldb')));
  await sync(pathOf(NAMES.format));
  await rename(database, previous);
  await renameSynced(workingCopy, database);
  await removeDatabase(previous);
}

/**
 * Deletes the tables that the database does not use, and returns true if there were any. It needs no space in the data
 * directory. It deletes nothing unless the store passes the checks without those tables.
 */
export async function deleteUnfinishedTables(
  directory: string,
  options: Pick<RecoveryOptions, 'checkTables'>,
  check: RecordCheck<unknown>,
): Promise<boolean> {
  const used = new Set<string>();
  const link = (from: string, to: string): Promise<void> => {
    used.add(basename(from));
    return linkIntoScratch(from, to);
  };
  try {
    const scratch = await createScratchDirectory();
    const workingCopy = join(scratch, NAMES.database);
    await recover(directory, { ...options, workingCopy, link }, check).finally(() => removeTree(scratch));
  } catch (error) {
    // The caller reports the lack of space.
    if (isExpected(error)) return false;
    throw error;
  }
  const database = (await currentDatabase(directory))!;
  const unused = (await namesIn(database)).filter((name) => TABLE_NAME.test(name) && !used.has(name));
  for (const name of unused) await removeTree(join(database, name));
  return unused.length > 0;
}

/**
 * Checks the tables that follow the one with the number `after`, and yields the number of each. The newest comes first, so
 * that a check that spans several starts ends although the node adds tables between them.
 */
export async function* checkedTables(
  database: string,
  names: readonly string[],
  after: number | null = null,
): AsyncIterable<{ table: number; percent: number }> {
  const tables = names.map((name) => ({ name, table: Number.parseInt(name, 10) })).sort((a, b) => b.table - a.table);
  for (const [i, { name, table }] of tables.entries()) {
    if (after !== null && table >= after) continue;
    checkTable(name, await readFile(join(database, name)));
    yield { table, percent: Math.floor((100 * (i + 1)) / tables.length) };
  }
}

/** Returns the versions that must be written again before the copy is used. */
async function createWorkingCopy(original: string, options: RecoveryOptions): Promise<StoredVersion[]> {
  const { workingCopy, link, checkTables, onProgress } = options;
  const names = await namesIn(original);
  const manifest = await currentManifest(original, names, options);
  const live = await liveTables(manifest, names, workingCopy);
  const [tables, logs] = [live.map(({ name }) => name), names.filter((name) => LOG_NAME.test(name))];
  if (checkTables !== undefined) await checkTables(tables);
  else for await (const { percent } of checkedTables(original, tables)) onProgress?.({ part: 'tables', percent });
  await writeManifest(manifest, workingCopy);
  for (const name of [...tables, ...logs]) {
    // LevelDB would skip a log that it cannot read.
    if (LOG_NAME.test(name)) await readFile(join(original, name));
    await link(join(original, name), join(workingCopy, name));
  }
  // The search reads from about one table in five, which can take seconds in a large store.
  return (await isMarkedHealed(original)) ? [] : findSplitVersions(original, live, logs);
}

/**
 * Returns the tables that the manifest lists. Other table files are normally the unfinished output of a compaction.
 * Those must not be verified, and must not be linked, because LevelDB can reuse their names.
 *
 * To find the listed tables, LevelDB opens the manifest with empty files in their place. It then writes a new manifest,
 * which begins with the list of tables, by level and then by key.
 */
async function liveTables(manifest: ManifestFile, names: readonly string[], scratch: string): Promise<ListedTable[]> {
  await writeManifest(manifest, scratch);
  const empty = join(scratch, 'empty');
  await writeFile(empty, '');
  for (const name of names) if (TABLE_NAME.test(name)) await linkOrCopy(empty, join(scratch, name));
  await (await openDatabase(scratch)).close();
  const current = await readFile(join(scratch, 'CURRENT'), 'latin1');
  const [list] = readLogFile(await readFile(join(scratch, current.trimEnd()))).records;
  invariant(list !== undefined, 'a manifest that LevelDB has just written is readable');
  return [...tablesOfChange(list).values()];
}

/** Returns the current manifest without its deleted tables. */
async function currentManifest(
  original: string,
  names: readonly string[],
  { onManifest }: RecoveryOptions,
): Promise<ManifestFile> {
  if (!names.includes('CURRENT')) throw new StoreDamage(`${NAMES.database}/CURRENT is missing`);
  const current = await readFile(join(original, 'CURRENT'), 'latin1');
  const name = names.find((one) => one.startsWith('MANIFEST-') && current === `${one}\n`);
  if (name === undefined) throw new StoreDamage(`${NAMES.database}/CURRENT does not name an existing manifest`);
  const path = join(original, name);
  onManifest?.((await stat(path)).size);
  return { name, file: shortenManifest(`${NAMES.database}/${name}`, await readManifest(path)).file };
}

/** Creates the directory `to` with nothing but the manifest. */
async function writeManifest({ name, file }: ManifestFile, to: string): Promise<void> {
  await removeDatabase(to);
  await mkdir(to);
  await writeFile(join(to, 'CURRENT'), `${name}\n`);
  await writeFile(join(to, name), file);
}

/** LevelDB reports an I/O error during log replay only in its diagnostic file, and continues without those records. */
async function checkLogsWereRead(workingCopy: string): Promise<void> {
  const ignored = /ignoring error.*?(IO error.*)/i.exec(await readDiagnostics(workingCopy));
  if (ignored !== null) throw new StorageError(ignored[1]);
}
