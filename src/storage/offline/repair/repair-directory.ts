/** Repairs the stores of a data directory, a backup or a folder of damaged/ into a new data directory. */
import { realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { orIfFailed, StorageError, throwStorageError } from '../../files/errors.js';
import { createDirectory, enclosingDirectories, namesIn, removeTree, unlessMissing } from '../../files/files.js';
import { currentDatabase, isPermanentName, NAMES, visibleNamesIn } from '../../files/layout.js';
import { lockReadOnly } from '../../files/lock.js';
import { lastResort } from '../cluster-backup/checks.js';
import { findBackup } from '../cluster-backup/manifest.js';
import { copyFiles, copyOwner } from '../copy-files.js';
import { damagedStoresIn } from '../damaged.js';
import { noStoreIn } from '../find-store.js';
import { UNFINISHED_REPAIR } from '../verify.js';
import { moveResult } from '../workspace.js';
import { repairStore } from './repair-store.js';
import type { RepairOptions, StoreReport } from './report.js';
import { isEmptyStore } from './successor.js';

/** Both paths are absolute. Rejects with a StorageError, and the target then holds no store. */
export async function repairDirectory(source: string, target: string, options: RepairOptions): Promise<StoreReport[]> {
  const unfinished = join(target, UNFINISHED_REPAIR);
  const [result, scratch] = [join(unfinished, 'result'), join(unfinished, 'scratch')];
  const fail = (store: string) => (error: unknown) =>
    throwStorageError(`cannot repair ${store}`, String(error).includes(target) ? target : store, error);
  const stores = await findStores(source).catch(fail(source));
  await prepareTarget(source, target).catch(fail(source));
  try {
    const reports: StoreReport[] = [];
    for (const store of stores) {
      const name = relative(source, store);
      const report = await repairLocked(store, join(result, name), join(scratch, name), options).catch(fail(store));
      reports.push({ ...report, directory: join(target, name) });
    }
    await copyOwner(source, target, result).catch(fail(source));
    await moveResult(unfinished, result).catch(fail(source));
    return reports;
  } finally {
    await orIfFailed(removeTree(unfinished), undefined);
  }
}

async function checkNotFile(path: string): Promise<void> {
  if ((await unlessMissing(stat(path)))?.isDirectory() === false)
    throw new StorageError(`${path} is a file, but the source and the target must be directories`);
}

async function findStores(source: string): Promise<string[]> {
  await checkNotFile(source);
  const names = await namesIn(source);
  if (names.includes(NAMES.format) || (await currentDatabase(source)) !== null) return [source];
  const workers = names.filter((name) => /^worker-\d+$/.test(name));
  if (workers.length > 0) return workers.map((name) => join(source, name));
  if (basename(source) === NAMES.damaged && names.length > 0)
    throw new StorageError('it is the folder of the damaged stores; name one of them, or the data directory');
  const backup = await findBackup(source);
  if (backup === null) throw await noStoreIn(source);
  throw new StorageError(`it is a backup of a cluster, and not one store; ${lastResort(backup)}`);
}

/** Returns the data directory in whose damaged/ the store is, or else the store's own directory. */
async function dataDirectoryOf(store: string): Promise<string> {
  const parent = dirname(await realpath(store));
  const isMoved = basename(parent) === NAMES.damaged && (await namesIn(dirname(parent))).includes(NAMES.format);
  return isMoved ? dirname(parent) : store;
}

async function prepareTarget(source: string, target: string): Promise<void> {
  await checkNotFile(target);
  const input = await realpath(await dataDirectoryOf(source));
  if ((await enclosingDirectories(target)).includes(input))
    throw new StorageError(
      `the target ${target} is inside ${input}, which a repair never changes; use another directory`,
    );
  const names = await visibleNamesIn(target);
  if (names.includes(UNFINISHED_REPAIR))
    throw new StorageError(
      `${target} holds a repair that is running or was interrupted; empty it, or use another directory`,
    );
  if (names.length > 0)
    throw new StorageError(`the target ${target} contains ${JSON.stringify(names[0])}; use a new or empty directory`);
  await createDirectory(join(target, UNFINISHED_REPAIR));
}

async function repairLocked(
  given: string,
  target: string,
  scratch: string,
  options: RepairOptions,
): Promise<Omit<StoreReport, 'directory'>> {
  for (const path of [target, scratch]) await createDirectory(path);
  const directory = await dataDirectoryOf(given);
  const unlock = await lockReadOnly(directory, join(scratch, 'lock'));
  try {
    const damaged = directory === given ? await damagedStoresIn(directory) : [];
    // A node that finds damage moves its store aside and creates an empty one, which is not what the operator means.
    const isReplaced = damaged.length > 0 && (await isEmptyStore(directory, join(scratch, NAMES.database)));
    const store = isReplaced ? damaged.pop()! : given;
    await copyFiles(directory, target, isCopied);
    const successor = store === directory ? null : directory;
    const result = await repairStore({ store, successor, target, scratch }, options);
    const findings = [
      ...result.findings,
      ...damaged.map(
        (path) =>
          `The result has no messages of the earlier store ${path}. To repair that store, name it as the source.`,
      ),
      ...(unlock === null
        ? [
            'The directory is read-only and cannot be locked. If a node is using it, stop the node and repeat the repair.',
          ]
        : []),
    ];
    return { source: store, ...result, findings };
  } finally {
    await unlock?.();
  }
}

/** A repair copies the same files as a backup, except the damaged stores, which can hold messages that were purged. */
const isCopied = (name: string): boolean => isPermanentName(name) && name !== NAMES.damaged && name !== 'reason.txt';
