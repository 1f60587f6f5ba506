/** Opens a data directory: locks it, then creates a store, recovers or converts the existing one, or replaces a damaged one. */

import { access, constants } from 'node:fs/promises';
import { join } from 'node:path';
import { openDatabase, openWithoutDiagnostics } from './files/database.js';
import { isOutOfSpace, orIfFailed, StoreDamage, throwStorageError } from './files/errors.js';
import { checkRoom, createDirectory, namesIn, removeTree, renameSynced, sync } from './files/files.js';
import { holdsStore, NAMES, readFormat, removeLeftovers, writeMarker, writePendingFormat } from './files/layout.js';
import { supportsHardLinks } from './files/links.js';
import { lockDirectory } from './files/lock.js';
import { markErasures, markRecovered, markVerified } from './files/marks.js';
import { LevelStore, type OpenedDatabase, type StoreOptions } from './level-store.js';
import { Removals } from './log/removals.js';
import { moveDamagedStore } from './offline/damaged.js';
import { convertFormat1 } from './offline/format-1/convert.js';
import { adoptWorkingCopy, sizeOfFullCopy } from './offline/recovery.js';
import { freeSpaceForStart, recoverForStart, type StartCheckOptions } from './offline/start-checks.js';
import { readNode } from './records/node-record.js';
import { RecordBatch } from './records/record-batch.js';
import { emptyTotals } from './records/totals.js';

export interface OpenOptions extends StoreOptions, StartCheckOptions {
  /** The size of LevelDB's write buffer. A larger one means fewer compactions. */
  readonly writeBufferBytes?: number;
}

type Contents = Pick<OpenedDatabase, 'totals' | 'isVerified'>;

/** Resolves with a store whose contents are on disk. Rejects with a StorageError. */
export async function openStore(options: OpenOptions): Promise<LevelStore> {
  const { directory } = options;
  try {
    // The directory is inspected before the lock is created in it, so that it stays untouched if it is refused.
    await holdsStore(directory);
    await createDirectory(directory);
    await access(directory, constants.W_OK);
    const unlock = await lockDirectory(directory);
    const opened = await prepareWithRoom(options).catch(async (error) => {
      await orIfFailed(removeTree(join(directory, NAMES.pendingDatabase)), undefined);
      await unlock();
      throw error;
    });
    const store = new LevelStore(opened, unlock, options);
    // If the disk has failed, the first write reports it.
    await orIfFailed(store.measure(), undefined);
    if (opened.totals.tracksErasures) return store;
    if (!opened.isVerified)
      options.log.info(
        'an older release has used this store, so the node reads it once to finish any missed erasures',
        { directory },
      );
    await store.finishMissedErasures();
    return store;
  } catch (error) {
    return throwStorageError(`cannot open ${directory} (storage.directory)`, directory, error);
  }
}

/** A compaction that ran out of space leaves the disk full of its unfinished output, which prevents a start. */
async function prepareWithRoom(options: OpenOptions): Promise<OpenedDatabase> {
  try {
    return await prepare(options);
  } catch (error) {
    if (!isOutOfSpace(error)) throw error;
    await removeTree(join(options.directory, NAMES.pendingDatabase));
    if (!(await freeSpaceForStart(options))) throw error;
    return prepare(options);
  }
}

async function prepare(options: OpenOptions): Promise<OpenedDatabase> {
  const { directory, log } = options;
  const hasHardLinks = await supportsHardLinks(directory);
  if (!hasHardLinks)
    log.warn(
      'the file system of storage.directory has no hard links, so every start copies the whole store, and the store can use less than half of the disk; use a file system such as ext4 or XFS',
      { directory },
    );
  const isStore = await holdsStore(directory);
  const contents = isStore ? await recoverOrReplace(options, hasHardLinks) : await create(directory);
  if (contents.isVerified) await markVerified(directory);
  const names = await namesIn(directory);
  const wasDamaged = contents.totals.records === 0 && names.includes(NAMES.damaged);
  const database = await openWithoutDiagnostics(join(directory, NAMES.database), options.writeBufferBytes);
  try {
    // LevelDB does not sync the directory after it switches to a new manifest.
    await sync(database.location);
    if (database.patch === 'outdated')
      log.warn(
        'LevelDB was patched by an earlier release, and lacks the fixes of this one; run `lumesh storage patch-leveldb` again and restart the node',
      );
    await markRecovered(database.location);
    await writeMarker(directory, contents.totals.batch);
    const wasBypassed = names.includes(NAMES.bypassed);
    const { batch, unsweptLogs, removedBytes } = contents.totals;
    const removals = unsweptLogs + removedBytes > 0 ? await Removals.load(directory, batch) : new Removals();
    // The first upgrade of a large store must not wait for a search of all its messages.
    if (!(await markErasures(directory)) && !contents.isVerified) contents.totals.tracksErasures = 1;
    return { ...contents, database, removals, node: readNode(database), wasDamaged, wasBypassed, hasHardLinks };
  } catch (error) {
    await database.close();
    throw error;
  }
}

async function recoverOrReplace(options: OpenOptions, hasHardLinks: boolean): Promise<Contents> {
  const { directory, log } = options;
  try {
    await removeLeftovers(directory);
    if ((await readFormat(directory)) === 1) await convertFormat1(directory, log);
    if (!hasHardLinks) {
      const bytes = await sizeOfFullCopy(join(directory, NAMES.database));
      await checkRoom(directory, bytes, 'the copy that a start makes on a file system without hard links');
    }
    const contents = await recoverForStart(options);
    await adoptWorkingCopy(directory);
    return contents;
  } catch (error) {
    if (!(error instanceof StoreDamage)) throw error;
    await moveDamagedStore(directory, error.message, log);
    return create(directory);
  }
}

/**
 * Creates an empty store. The format file comes last, so that an interrupted creation is not mistaken for damage. If the
 * store replaces a damaged one, the directory of damaged stores records that fact.
 */
async function create(directory: string): Promise<Contents> {
  const totals = { ...emptyTotals(), tracksErasures: 1 };
  const [pending, path] = [NAMES.pendingDatabase, NAMES.database].map((name) => join(directory, name));
  await writePendingFormat(directory);
  for (const leftover of [pending, path, join(directory, NAMES.format2Database)]) await removeTree(leftover);
  const database = await openDatabase(pending, { createIfMissing: true });
  await new RecordBatch(database, totals).writeFirst().finally(() => database.close());
  await sync(pending);
  await writeMarker(directory, totals.batch);
  await renameSynced(pending, path);
  await renameSynced(join(directory, NAMES.pendingFormat), join(directory, NAMES.format));
  return { totals, isVerified: true };
}
