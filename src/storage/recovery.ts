/**
 * Reads and verifies a store without changing it. Opening a LevelDB database rewrites it and deletes whatever it cannot
 * read, so LevelDB only opens a working copy, which consists mostly of links to the original files.
 */
import { copyFile, mkdir, mkdtemp, readFile, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { decodeTotals, idOf, TOTALS_KEY, verifiedMessage } from './codec.js';
import { type Database, openDatabase } from './database.js';
import { rootCause, StoreDamage } from './errors.js';
import { namesIn, removeTree } from './files.js';
import { currentDatabase, NAMES, readFormat, readMarker } from './layout.js';
import { isIntactTable } from './table-checksums.js';
import { countRecord, emptyTotals, type Totals } from './totals.js';

export interface RecoveryOptions {
  /** The path at which the working copy is created. It holds the recovered database afterwards. */
  readonly workingCopy: string;
  /** Makes a file available in the working copy. LevelDB only reads and unlinks it. */
  link(from: string, to: string): Promise<void>;
  /** Receives the records in ascending order of ID, a page at a time. */
  onRecords(ids: number[], messages: Buffer[]): void;
}

const TABLE_NAME = /^\d+\.ldb$/;
const LOG_NAME = /^\d+\.log$/;
const PAGE_RECORDS = 4096;
const PAGE_BYTES = 1_048_576;

/** Returns the verified totals. Throws StoreDamage if the store is damaged, and any other error if that is unknown. */
export async function recover(directory: string, options: RecoveryOptions): Promise<Totals> {
  await readFormat(directory);
  const marker = await readMarker(directory);
  const original = await currentDatabase(directory);
  if (original === null) throw new StoreDamage(`the directory ${NAMES.database} is missing`);
  try {
    await createWorkingCopy(original, options);
    const database = await openDatabase(options.workingCopy);
    try {
      await checkLogsWereRead(options.workingCopy);
      return await readRecords(database, marker, options.onRecords);
    } finally {
      await database.close();
    }
  } catch (error) {
    const { code, message } = rootCause(error);
    if (code !== 'LEVEL_CORRUPTION') throw error;
    throw new StoreDamage(`LevelDB reports: ${message.replace(options.workingCopy, original)}`);
  }
}

/**
 * Deletes the tables that the database does not use, and returns true if there were any. It needs no space in the data
 * directory. It deletes nothing unless the store passes all checks without those tables.
 */
export async function deleteUnfinishedTables(directory: string): Promise<boolean> {
  const used = new Set<string>();
  const link = (from: string, to: string): Promise<void> => {
    used.add(basename(from));
    return symlink(from, to);
  };
  try {
    // A container with a read-only root file system can still write to /dev/shm.
    const scratch = await mkdtemp(join(tmpdir(), 'lumesh-')).catch(() => mkdtemp('/dev/shm/lumesh-'));
    const workingCopy = join(scratch, NAMES.database);
    await recover(directory, { workingCopy, link, onRecords: () => undefined }).finally(() => removeTree(scratch));
  } catch {
    return false;
  }
  const database = (await currentDatabase(directory))!;
  const unused = (await namesIn(database)).filter((name) => TABLE_NAME.test(name) && !used.has(name));
  for (const name of unused) await removeTree(join(database, name));
  return unused.length > 0;
}

async function createWorkingCopy(original: string, { workingCopy, link }: RecoveryOptions): Promise<void> {
  const names = await namesIn(original);
  const tables = await liveTables(original, names, workingCopy);
  await copyManifest(original, names, workingCopy);
  for (const name of [...tables, ...names.filter((one) => LOG_NAME.test(one))]) {
    // Logs are read here too, because LevelDB skips a log that it cannot read.
    const bytes = await readFile(join(original, name));
    if (TABLE_NAME.test(name) && !isIntactTable(bytes))
      throw new StoreDamage(`${NAMES.database}/${name} has a bad checksum`);
    await link(join(original, name), join(workingCopy, name));
  }
}

/**
 * Returns the tables that the manifest lists. Others are normally the unfinished output of a compaction. They must not
 * be verified, and must not be linked because LevelDB can reuse their names. To find them, LevelDB opens the manifest
 * with empty files in place of the tables, and deletes those that it does not need.
 */
async function liveTables(original: string, names: readonly string[], scratch: string): Promise<string[]> {
  const tables = names.filter((name) => TABLE_NAME.test(name));
  await copyManifest(original, names, scratch);
  for (const name of tables) await writeFile(join(scratch, name), '');
  await (await openDatabase(scratch)).close();
  const remaining = new Set(await namesIn(scratch));
  return tables.filter((name) => remaining.has(name));
}

/** Creates the directory `to` with nothing but a copy of the current manifest. */
async function copyManifest(original: string, names: readonly string[], to: string): Promise<void> {
  if (!names.includes('CURRENT')) throw new StoreDamage(`${NAMES.database}/CURRENT is missing`);
  const current = await readFile(join(original, 'CURRENT'), 'latin1');
  const manifest = names.find((name) => name.startsWith('MANIFEST-') && current === `${name}\n`);
  if (manifest === undefined) throw new StoreDamage(`${NAMES.database}/CURRENT does not name an existing manifest`);
  await removeTree(to);
  await mkdir(to);
  for (const name of ['CURRENT', manifest]) await copyFile(join(original, name), join(to, name));
}

/** LevelDB reports an I/O error during log replay only in its diagnostic file, and continues without those records. */
async function checkLogsWereRead(workingCopy: string): Promise<void> {
  const ignored = /ignoring error.*?(IO error.*)/i.exec(await readFile(join(workingCopy, 'LOG'), 'utf8'));
  if (ignored !== null) throw new Error(ignored[1]);
}

async function readRecords(
  database: Database,
  marker: number,
  onRecords: RecoveryOptions['onRecords'],
): Promise<Totals> {
  const found = emptyTotals();
  let stored: Totals | null = null;
  const iterator = database.iterator({ highWaterMarkBytes: PAGE_BYTES, fillCache: false });
  for (let page = await iterator.nextv(PAGE_RECORDS); page.length > 0; page = await iterator.nextv(PAGE_RECORDS)) {
    const ids: number[] = [];
    const messages: Buffer[] = [];
    for (const [key, value] of page) {
      const message = verifiedMessage(key, value);
      if (key === TOTALS_KEY) stored = decodeTotals(message);
      else {
        const id = idOf(key);
        countRecord(found, id, 1);
        ids.push(id);
        messages.push(message);
      }
    }
    onRecords(ids, messages);
  }
  if (stored === null) throw new StoreDamage('the record with the totals is missing');
  if (stored.batch < marker)
    throw new StoreDamage(`the database ends with batch ${stored.batch}, but batch ${marker} was synced`);
  if (found.count !== stored.count)
    throw new StoreDamage(`the database has ${found.count} records instead of ${stored.count}`);
  if (found.checksum !== stored.checksum)
    throw new StoreDamage('the database lacks some records and contains removed ones');
  return stored;
}
