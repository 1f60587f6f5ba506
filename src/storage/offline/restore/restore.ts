/** Fills an empty data directory from a backup. See "The restore" in docs/internals/backups.md. */
import { createReadStream } from 'node:fs';
import { readFile, realpath } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { recordForDisk } from '../../../core/history/durable/model/shared-copy.js';
import type { Database } from '../../files/database.js';
import { StorageError, StoreDamage, throwStorageError } from '../../files/errors.js';
import {
  createDirectory,
  enclosingDirectories,
  namesIn,
  removeTree,
  sizeOfFiles,
  syncFiles,
  unlessMissing,
  writeSynced,
} from '../../files/files.js';
import { currentDatabase, formatFileText, isPermanentName, NAMES, writeMarker } from '../../files/layout.js';
import { lockReadOnly } from '../../files/lock.js';
import { checkTable } from '../../files/table-checksums.js';
import { checkBatches } from '../../records/checks.js';
import { putNode, readNode } from '../../records/node-record.js';
import { RecordBatch } from '../../records/record-batch.js';
import { damageOfFiles, lastResort } from '../cluster-backup/checks.js';
import { type ClusterBackup, findBackup } from '../cluster-backup/manifest.js';
import { copyFiles, copyOwner } from '../copy-files.js';
import { checkRoomForCopy } from '../new-database.js';
import { Progress, type ProgressReport, type VerificationListener } from '../progress.js';
import { recover } from '../recovery.js';
import { type StoreSummary, summarize } from '../verify.js';
import { checkEmpty, moveResult, withWorkspace } from '../workspace.js';
import { planClusterRestore, planMachineRestore, type RestoredStore } from './restore-plan.js';

export interface RestoreOptions {
  /** The name of the node, or of the machine if it has workers. */
  readonly machine: string;
  onProgress(progress: ProgressReport): void;
  readonly onVerified?: VerificationListener;
}

export interface Restored {
  /** Null if the source is a copy of one machine. */
  readonly backup: ClusterBackup | null;
  /** `repeated`: the directory already had this result. `empty`: the node stored no replicas at the time of the backup. */
  readonly outcome: 'restored' | 'repeated' | 'empty';
  readonly stores: readonly StoreSummary[];
}

/** Names the origin of a restored database. The first start of a node replaces the database, and so removes it. */
const MARK = 'RESTORED';

/** Both paths must be absolute. Rejects with a StorageError, and leaves `target` as it was. */
export async function restore(source: string, target: string, options: RestoreOptions): Promise<Restored> {
  const failSource = (error: unknown): never => throwStorageError(`cannot restore from ${source}`, source, error);
  const { backup, plan } = await planRestore(source, options.machine).catch(failSource);
  try {
    const input = await realpath(backup?.path ?? source);
    if ((await enclosingDirectories(target)).includes(input))
      throw new StorageError(`it is inside the backup ${input}, which a restore never changes; use another directory`);
    if (await isRestored(plan, target)) return { backup, outcome: 'repeated', stores: [] };
    await checkEmpty(target, [NAMES.unfinishedRestore], 'stop all nodes, and move or delete the contents first');
    const stores = await withWorkspace(target, NAMES.unfinishedRestore, async (workspace) => {
      const result = join(workspace, 'result');
      const summaries = await copyStores(backup, plan, workspace, result, options);
      await copyOwner(target, target, result);
      await moveResult(workspace, result);
      return summaries;
    });
    return { backup, outcome: plan.length === 0 ? 'empty' : 'restored', stores };
  } catch (error) {
    return throwStorageError(`cannot restore into ${target}`, target, error);
  }
}

async function planRestore(
  source: string,
  machine: string,
): Promise<{ backup: ClusterBackup | null; plan: RestoredStore[] }> {
  const backup = await findBackup(source);
  if (backup === null) return { backup, plan: await planMachineRestore(source, machine) };
  const plan = planClusterRestore(backup, machine);
  const damage = await damageOfFiles(backup);
  if (damage !== null) throw damaged(backup.path, damage);
  return { backup, plan };
}

const damaged = (path: string, damage: string): StorageError =>
  new StorageError(`${path} is damaged: ${damage}; use another copy of the backup, or an older backup on all nodes`);

/** A copy of a single node has no time, but the manifest and the logs of its database tell it from other copies. */
async function markOf({ source, disk, time }: RestoredStore): Promise<string> {
  const database = join(source, NAMES.database);
  let checksum = 0;
  for (const name of await namesIn(database))
    if (/^MANIFEST-|\.log$/.test(name))
      for await (const part of createReadStream(join(database, name))) checksum = crc32(part, checksum);
  return JSON.stringify({ checksum, disk, time });
}

async function isRestored(plan: readonly RestoredStore[], target: string): Promise<boolean> {
  if (plan.length === 0 || (await namesIn(target)).includes(NAMES.unfinishedRestore)) return false;
  for (const store of plan) {
    const mark = await unlessMissing(readFile(join(target, store.folder, NAMES.database, MARK), 'utf8'));
    if (mark === null || mark !== (await markOf(store))) return false;
  }
  return true;
}

async function copyStores(
  backup: ClusterBackup | null,
  plan: readonly RestoredStore[],
  workspace: string,
  result: string,
  options: RestoreOptions,
): Promise<StoreSummary[]> {
  let bytes = 0;
  for (const { source } of plan) bytes += await sizeOfFiles((await currentDatabase(source)) ?? source);
  await checkRoomForCopy(workspace, bytes, 'the restore');
  await createDirectory(result);
  const progress = new Progress(bytes, options.onProgress);
  const summaries: StoreSummary[] = [];
  for (const [i, store] of plan.entries()) {
    // A source that a running node uses would change during the copy.
    const unlock = await lockReadOnly(store.source, join(workspace, `source-${i}`)).catch((error) =>
      throwStorageError(`cannot read ${store.source}`, store.source, error),
    );
    try {
      summaries.push(await copyStore(store, join(result, store.folder), progress, options));
    } catch (error) {
      if (!(error instanceof StoreDamage)) throw error;
      const failure = damaged(store.source, error.message);
      throw backup === null ? failure : new StorageError(`${failure.message}; ${lastResort(backup)}`);
    } finally {
      await unlock?.();
    }
  }
  return summaries;
}

async function copyStore(
  store: RestoredStore,
  target: string,
  progress: Progress,
  { onVerified }: RestoreOptions,
): Promise<StoreSummary> {
  const { source, setAsideSource } = store;
  const workingCopy = join(target, NAMES.database);
  await createDirectory(target);
  // Each table is read once, for both its check and its copy.
  const link = async (from: string, to: string): Promise<void> => {
    const bytes = await readFile(from);
    if (from.endsWith('.ldb')) checkTable(basename(from), bytes);
    await writeSynced(to, bytes);
    progress.advance(bytes.length);
  };
  const checkTables = (): Promise<void> => Promise.resolve();
  const summary = await recover(source, { workingCopy, link, checkTables }, async (database, marker, format) => {
    const found = await summarize(database, marker, format, onVerified);
    const refusal = store.refusal(found);
    if (refusal !== null) throw new StorageError(`${source} cannot be used: ${refusal}`);
    return store.disk === null ? found : { ...found, ...store.disk, batches: await setIdentity(database, store.disk) };
  });
  for (const name of ['LOG', 'LOCK']) await removeTree(join(workingCopy, name));
  await writeSynced(join(workingCopy, MARK), await markOf(store));
  await syncFiles(workingCopy, (name) => !name.endsWith('.ldb'));
  await copyFiles(source, target, (name) => isPermanentName(name) && name !== NAMES.setAside);
  if ((await namesIn(setAsideSource)).length > 0)
    await copyFiles(setAsideSource, target, (name) => name === NAMES.setAside);
  await writeSynced(join(target, NAMES.format), formatFileText(summary.format));
  await writeMarker(target, summary.batches);
  return summary;
}

/** Returns the number of the batch that has changed the node record. */
async function setIdentity(database: Database, disk: NonNullable<RestoredStore['disk']>): Promise<number> {
  const batch = new RecordBatch(database, await checkBatches(database, 0));
  putNode(batch, recordForDisk(readNode(database)!, disk));
  await batch.write();
  return batch.totals.batch;
}
