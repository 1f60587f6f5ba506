/** Opens a data directory: locks it, then creates a store, recovers the existing one, or replaces a damaged one. */
import { access, constants, copyFile, link, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeTotals, KEY_BYTES, TOTALS_KEY } from './codec.js';
import { moveDamagedStore } from './damaged.js';
import { openDatabase, openWithoutDiagnostics } from './database.js';
import { isOutOfSpace, StoreDamage, storageError } from './errors.js';
import { createDirectory, namesIn, removeTree, renameSynced, sync } from './files.js';
import { currentDatabase, holdsStore, NAMES, writeMarker, writePendingFormat } from './layout.js';
import { LevelStore, type OpenedDatabase, type StoreOptions } from './level-store.js';
import { LoadedRecords } from './loaded-records.js';
import { lockDirectory } from './lock.js';
import { RecordSizes } from './record-sizes.js';
import { deleteUnfinishedTables, recover } from './recovery.js';
import { emptyTotals } from './totals.js';

type Contents = Pick<OpenedDatabase, 'totals' | 'records' | 'sizes'>;

/** Resolves with a store whose contents are verified and on disk. Rejects with a StorageError. */
export async function openStore(options: StoreOptions): Promise<LevelStore> {
  const { directory } = options;
  try {
    // The directory is inspected before the lock is created in it, so that it stays untouched if it is refused.
    await holdsStore(directory);
    await createDirectory(directory);
    await access(directory, constants.W_OK);
    const unlock = await lockDirectory(directory);
    const opened = await prepareWithRoom(options).catch(async (error) => {
      await removeTree(join(directory, NAMES.pendingDatabase)).catch(() => undefined);
      await unlock();
      throw error;
    });
    const store = new LevelStore(opened, unlock, options);
    // If the disk has failed, the first write reports it.
    await store.measure().catch(() => undefined);
    return store;
  } catch (error) {
    throw storageError(`cannot open ${directory} (storage.directory)`, error);
  }
}

/** A compaction that ran out of space leaves the disk full of its unfinished output, which prevents a start. */
async function prepareWithRoom(options: StoreOptions): Promise<OpenedDatabase> {
  try {
    return await prepare(options);
  } catch (error) {
    if (!isOutOfSpace(error)) throw error;
    await removeTree(join(options.directory, NAMES.pendingDatabase));
    if (!(await deleteUnfinishedTables(options.directory))) throw error;
    return prepare(options);
  }
}

async function prepare(options: StoreOptions): Promise<OpenedDatabase> {
  const { directory } = options;
  const contents = (await holdsStore(directory)) ? await recoverOrReplace(options) : await create(directory);
  const wasDamaged = contents.totals.batch === 0 && (await namesIn(directory)).includes(NAMES.damaged);
  const database = await openWithoutDiagnostics(join(directory, NAMES.database));
  try {
    // LevelDB does not sync the directory after it switches to a new manifest.
    await sync(database.location);
    await writeMarker(directory, contents.totals.batch);
  } catch (error) {
    await database.close();
    throw error;
  }
  return { ...contents, wasDamaged, database };
}

async function recoverOrReplace({ directory, log }: StoreOptions): Promise<Contents> {
  const [database, previous] = [NAMES.database, NAMES.previousDatabase].map((name) => join(directory, name));
  if ((await currentDatabase(directory)) === previous) await renameSynced(previous, database);
  await removeTree(previous);
  await removeTree(join(directory, NAMES.pendingFormat));
  const workingCopy = join(directory, NAMES.pendingDatabase);
  const records = new LoadedRecords();
  const sizes = new RecordSizes();
  const onRecords = (ids: number[], messages: Buffer[]): void => {
    records.add(ids, messages);
    for (const [i, id] of ids.entries()) sizes.add(id, messages[i].length + KEY_BYTES);
  };
  try {
    const totals = await recover(directory, { workingCopy, link: linkOrCopy, onRecords });
    // The files may exist only in the page cache, for example after a restore from a backup.
    for (const name of await namesIn(workingCopy)) await sync(join(workingCopy, name));
    await sync(workingCopy);
    await sync(join(directory, NAMES.format));
    await rename(database, previous);
    await renameSynced(workingCopy, database);
    await removeTree(previous);
    return { totals, records, sizes };
  } catch (error) {
    if (!(error instanceof StoreDamage)) throw error;
    await moveDamagedStore(directory, error.message, log);
    return create(directory);
  }
}

/** Some file systems have no hard links. */
const linkOrCopy = (from: string, to: string): Promise<void> => link(from, to).catch(() => copyFile(from, to));

/**
 * Creates an empty store. The format file comes last, so that an interrupted creation is not mistaken for damage. If the
 * store replaces a damaged one, the directory of damaged stores records that fact.
 */
async function create(directory: string): Promise<Contents> {
  const totals = emptyTotals();
  const [pending, path] = [NAMES.pendingDatabase, NAMES.database].map((name) => join(directory, name));
  await writePendingFormat(directory);
  for (const leftover of [pending, path]) await removeTree(leftover);
  const database = await openDatabase(pending, { createIfMissing: true });
  await database.put(TOTALS_KEY, encodeTotals(totals), { sync: true }).finally(() => database.close());
  await sync(pending);
  await writeMarker(directory, totals.batch);
  await renameSynced(pending, path);
  await renameSynced(join(directory, NAMES.pendingFormat), join(directory, NAMES.format));
  return { totals, records: [], sizes: new RecordSizes() };
}
