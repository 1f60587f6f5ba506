/** Finds, verifies and opens the stores of an export, without changing them. */
import { mkdtemp } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { NodeRecord } from '../../../core/history/durable/model/store.js';
import type { Database } from '../../files/database.js';
import { StorageError, StoreDamage, throwStorageError } from '../../files/errors.js';
import { namesIn } from '../../files/files.js';
import { NAMES } from '../../files/layout.js';
import { linkIntoScratch } from '../../files/links.js';
import { lockReadOnly } from '../../files/lock.js';
import { readNode } from '../../records/node-record.js';
import { mismatchOf } from '../cluster-backup/checks.js';
import { findBackup } from '../cluster-backup/manifest.js';
import { requireStore } from '../find-store.js';
import type { VerificationListener } from '../progress.js';
import { type RecordCheck, recover } from '../recovery.js';
import { type StoreSummary, storesIn, summarize, UNFINISHED_REPAIR } from '../verify.js';
import { UNFINISHED_BACKUP } from '../workspace.js';

/** Below a directory with one of these names, any further stores are damaged or incomplete. */
const SEARCH_ENDS_AT = [NAMES.format, NAMES.marker, NAMES.unfinishedRestore, UNFINISHED_BACKUP, UNFINISHED_REPAIR];

export interface SourceStore {
  readonly directory: string;
  readonly database: Database;
  /** Null if no node has written to the store. */
  readonly node: NodeRecord | null;
}

export interface SourceOptions {
  /** An empty directory for the working copies. The caller removes it. */
  readonly scratch: string;
  readonly onProgress?: VerificationListener;
  /** Called with the reason why data may be missing from the export. */
  onProblem(text: string): void;
  /** Called with information that does not make the export fail. */
  onNotice(text: string): void;
}

/** Calls `use` while all intact stores in the directory are open. Rejects with a StorageError if there is none. */
export async function withSourceStores(
  directory: string,
  options: SourceOptions,
  use: (stores: readonly SourceStore[]) => Promise<void>,
): Promise<void> {
  const backup = await findBackup(directory);
  if (backup !== null) options.onNotice(`reading the backup of ${backup.manifest.time} in ${backup.path}`);
  const paths =
    backup?.manifest.stores.map(({ folder }) => join(backup.path, folder)) ?? (await storesBelow(directory));
  const openFrom = async (index: number, opened: readonly SourceStore[]): Promise<void> => {
    if (index === paths.length) return use(checkedTogether(opened));
    const damage = await withStore(paths[index], options, (store, summary) => {
      const mismatch = backup && mismatchOf(backup.manifest, basename(store.directory), summary);
      if (mismatch !== null) options.onProblem(`${store.directory} may lack messages: ${mismatch}`);
      return openFrom(index + 1, [...opened, store]);
    });
    if (damage === null) return;
    options.onProblem(`${paths[index]} was left out because it is damaged: ${damage}`);
    return openFrom(index + 1, opened);
  };
  await openFrom(0, []);
}

/** A directory can have a subdirectory for each machine, and each of those can have one for each worker process. */
async function storesBelow(directory: string): Promise<string[]> {
  const names = await namesIn(directory);
  const found = (await storesIn(directory)).filter((path) => path !== directory);
  if (!SEARCH_ENDS_AT.some((name) => names.includes(name)))
    for (const path of names.map((name) => join(directory, name)))
      if (!found.includes(path)) found.push(...(await storesIn(path)).filter((one) => one !== path));
  if (found.length > 0) return found;
  await requireStore(directory);
  return [directory];
}

/** Calls `use` and returns null if the store is intact. Otherwise, it returns a description of the damage. */
async function withStore(
  directory: string,
  { scratch: parent, onProgress, onNotice }: SourceOptions,
  use: (store: SourceStore, summary: StoreSummary) => Promise<void>,
): Promise<string | null> {
  if ((await namesIn(directory)).length === 0) return 'its files are missing';
  const scratch = await mkdtemp(join(parent, 'store-'));
  const unlock = await lockReadOnly(directory, join(scratch, 'lock')).catch((error) =>
    throwStorageError(`cannot lock ${directory}`, directory, error),
  );
  if (unlock === null) onNotice(`${directory} is read-only and cannot be locked; no node may use it during the export`);
  let isVerified = false;
  const check: RecordCheck<void> = async (database, marker, format) => {
    if (format === 1)
      throw new StorageError(
        `${directory} has storage format 1; convert a copy of it by starting a node without seeds on that copy`,
      );
    const summary = await summarize(database, marker, format, onProgress);
    isVerified = true;
    await use({ directory, database, node: readNode(database) }, summary);
  };
  try {
    await recover(directory, { workingCopy: join(scratch, 'db'), link: linkIntoScratch, onProgress }, check);
    return null;
  } catch (error) {
    // After the verification, an error can come from any store, and some lines may have been written.
    if (isVerified || !(error instanceof StoreDamage)) throw error;
    return error.message;
  } finally {
    await unlock?.();
  }
}

/** Throws a StorageError unless the stores are different disks of one cluster, whose replicas can be compared. */
function checkedTogether(stores: readonly SourceStore[]): readonly SourceStore[] {
  if (stores.length === 0)
    throw new StorageError('no store is intact; use another backup, or export the result of lumesh storage repair');
  const members = stores.flatMap(({ directory, node }) =>
    node?.rosters ? [{ directory, diskId: node.diskId, clusterId: node.rosters.clusterId }] : [],
  );
  for (const member of members) {
    const refusal = (other: typeof member, relation: string): StorageError =>
      new StorageError(`${other.directory} and ${member.directory} ${relation}; name the directory of one backup`);
    const first = members.find(({ diskId }) => diskId === member.diskId)!;
    if (member.clusterId !== members[0].clusterId) throw refusal(members[0], 'belong to different clusters');
    if (first !== member) throw refusal(first, 'are copies of the same node');
  }
  return stores;
}
