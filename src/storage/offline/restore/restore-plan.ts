/** Finds the stores of a backup that belong into the data directory of one machine. */
import { basename, join } from 'node:path';
import type { Disk } from '../../../core/history/durable/model/roster.js';
import { StorageError } from '../../files/errors.js';
import { namesIn } from '../../files/files.js';
import { NAMES } from '../../files/layout.js';
import { mismatchOf } from '../cluster-backup/checks.js';
import type { ClusterBackup } from '../cluster-backup/manifest.js';
import { requireStore } from '../find-store.js';
import { type StoreSummary, storesIn } from '../verify.js';

export interface RestoredStore {
  /** The data directory to copy, and the directory whose set-aside/ belongs to the node. */
  readonly source: string;
  readonly setAsideSource: string;
  /** The folder of a worker within the data directory, or an empty text. */
  readonly folder: string;
  /** The identity that the copy gets, or null to keep that of the source. */
  readonly disk: Disk | null;
  /** The time of a cluster backup, or null. */
  readonly time: string | null;
  /** Returns the reason why the intact source must not be used, or null. */
  refusal(found: StoreSummary): string | null;
}

const WORKER_FOLDER = /^worker-(\d+)$/;

/** The result is empty if the machine stored no replicas when the backup was taken. */
export function planClusterRestore({ path, manifest }: ClusterBackup, machine: string): RestoredStore[] {
  const nodes = manifest.nodes.filter((node) => node.machine === machine);
  if (nodes.length === 0) {
    const machines = [...new Set(manifest.nodes.map((node) => node.machine))];
    throw new StorageError(
      `the backup has no node ${JSON.stringify(machine)}; --node must be one of ${machines.join(', ')}, and any other node starts with an empty directory`,
    );
  }
  return nodes.flatMap(({ node, worker, member }) =>
    member === null
      ? []
      : {
          source: join(path, member.store),
          setAsideSource: join(path, member.folder),
          folder: worker === null ? '' : `worker-${worker}`,
          disk: { nodeId: node, diskId: member.diskId },
          time: manifest.time,
          refusal: (found: StoreSummary) => mismatchOf(manifest, member.store, found),
        },
  );
}

/** Plans the restore of a copy of one machine's data directory, which only that machine may use. */
export async function planMachineRestore(directory: string, machine: string): Promise<RestoredStore[]> {
  const sources = await storesIn(directory);
  const isMachine = sources.every((source) => source === directory || WORKER_FOLDER.test(basename(source)));
  if (!isMachine)
    throw new StorageError("it holds the copies of several nodes; name the directory of this node's copy");
  await requireStore(sources[0]);
  if (sources[0] !== directory) await checkWorkers(directory, sources);
  return sources.map((source) => {
    const folder = source === directory ? '' : basename(source);
    const worker = WORKER_FOLDER.exec(folder)?.[1] ?? '1';
    const expected = worker === '1' ? machine : `${machine}.${worker}`;
    const refusal = ({ nodeId }: StoreSummary): string | null =>
      nodeId === expected
        ? null
        : `it is a copy of ${JSON.stringify(nodeId)} and not of ${JSON.stringify(expected)}; only a backup that was taken with --cluster can restore other nodes`;
    return { source, setAsideSource: source, folder, disk: null, time: null, refusal };
  });
}

/** `storesIn` skips a folder without a format file and a marker, which an interrupted copy or download can leave. */
async function checkWorkers(directory: string, sources: readonly string[]): Promise<void> {
  for (const name of (await namesIn(directory)).filter((one) => WORKER_FOLDER.test(one))) {
    const path = join(directory, name);
    if (!sources.includes(path) && (await namesIn(path)).includes(NAMES.database))
      throw new StorageError(`${name} holds no complete store; copy the backup again, or use an older backup`);
  }
}
