/** Opens a data directory: locks it, then creates a store, recovers or converts the existing one, or replaces a damaged one. */

import { access, constants } from 'node:fs/promises';
import { join } from 'node:path';
import { openDatabase, openWithoutDiagnostics } from './files/database.js';
import { isOutOfSpace, orIfFailed, StoreDamage, throwStorageError } from './files/errors.js';
import { checkRoom, createDirectory, namesIn, removeTree, renameSynced, sizeOfFiles, sync } from './files/files.js';
import { holdsStore, NAMES, readFormat, removeLeftovers, writeMarker, writePendingFormat } from './files/layout.js';
import { linkOrCopy, supportsHardLinks } from './files/links.js';
import { lockDirectory } from './files/lock.js';
import {
  markErasures,
  markSynced,
  markVerified,
  readSuspicion,
  readUncheckedStarts,
  writeUncheckedStarts,
} from './files/marks.js';
import { LevelStore, type OpenedDatabase, type StoreOptions } from './level-store.js';
import { Removals } from './log/removals.js';
import { moveDamagedStore } from './offline/damaged.js';
import { convertFormat1 } from './offline/format-1/convert.js';
import { adoptWorkingCopy, deleteUnfinishedTables, recover, sizeOfFullCopy } from './offline/recovery.js';
import { summarize } from './offline/verify.js';
import { checkBatches, checkRecords } from './records/checks.js';
import { readNode } from './records/node-record.js';
import { RecordBatch } from './records/record-batch.js';
import { emptyTotals } from './records/totals.js';

export interface OpenOptions extends StoreOptions {
  /** The size of the largest database that is verified completely before it is used. */
  readonly maxVerifiedBytes?: number;
  /** The size of LevelDB's write buffer. A larger one means fewer compactions. */
  readonly writeBufferBytes?: number;
}

type Contents = Pick<OpenedDatabase, 'totals' | 'isVerified'>;

const MAX_VERIFIED_BYTES = 16_777_216;
/** A store of any size is verified after this many starts that ended abruptly before the scrub had checked its tables. */
const MAX_UNCHECKED_STARTS = 2;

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
    if (!(await deleteUnfinishedTables(options.directory, summarize))) throw error;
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
    await markSynced(database.location);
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
    return await recoverInPlace(options);
  } catch (error) {
    if (!(error instanceof StoreDamage)) throw error;
    await moveDamagedStore(directory, error.message, log);
    return create(directory);
  }
}

async function recoverInPlace({
  directory,
  log,
  maxVerifiedBytes = MAX_VERIFIED_BYTES,
}: OpenOptions): Promise<Contents> {
  const [database, workingCopy] = [NAMES.database, NAMES.pendingDatabase].map((name) => join(directory, name));
  const [suspicion, uncheckedStarts] = [await readSuspicion(directory), await readUncheckedStarts(directory)];
  const isLarge = (await sizeOfFiles(database, maxVerifiedBytes)) > maxVerifiedBytes;
  const isVerified = !isLarge || suspicion !== null || uncheckedStarts >= MAX_UNCHECKED_STARTS;
  if (!isVerified) await writeUncheckedStarts(directory, uncheckedStarts + 1);
  else if (isLarge)
    log.warn('verifying the whole store before starting, which takes about as long as reading it', {
      directory,
      reason: suspicion ?? `this node crashed or was killed after each of its last ${MAX_UNCHECKED_STARTS} starts`,
    });
  const recovery = { workingCopy, link: linkOrCopy, skipsTables: !isVerified };
  const totals = await recover(directory, recovery, (copy, marker) =>
    isVerified ? checkRecords(copy, marker) : checkBatches(copy, marker),
  );
  if (suspicion !== null)
    log.warn('the store is intact despite an earlier error; check the disk and the memory', { reason: suspicion });
  await adoptWorkingCopy(directory);
  return { totals, isVerified };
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
