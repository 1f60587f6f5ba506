/** `lumesh storage backup --cluster`: copies the files of a whole cluster through the API of any node. */
import { resolve } from 'node:path';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { StorageError, throwStorageError } from '../../storage/files/errors.js';
import { type AddedBackup, addBackup } from '../../storage/offline/cluster-backup/directory.js';
import { CommandError, EXIT } from '../exit.js';
import { formatBytes } from '../output/table.js';
import type { ApiCommandOptions } from '../remote/api-commands.js';
import { settledClusterOf } from './backup-members.js';
import { describeOrigin, originOf } from './backup-origin.js';
import { nodesWithDisks } from './backup-scope.js';
import { ClusterCopy, notSettled } from './cluster-copy.js';
import { fetchReports, recordedTimeOf } from './commands.js';
import { recordBackup } from './record-backup.js';
import { retry } from './retry.js';

type Print = (text: string) => void;

export interface ClusterBackupOptions extends ApiCommandOptions {
  /** The number of backups to keep in the directory, including the new one. */
  readonly keep?: number;
  /** The node whose store is copied if one store is enough. */
  readonly from?: string;
  /** False with `--no-record`. */
  readonly record?: boolean;
}

/** `warn` writes to standard error. */
export async function backUpCluster(
  options: ClusterBackupOptions,
  target: string,
  print: Print,
  warn: Print,
): Promise<void> {
  const directory = resolve(target);
  const time = new Date().toISOString();
  const reports = await retry(() => fetchReports(options));
  const cluster = settledClusterOf(reports);
  if (typeof cluster === 'string') throw notSettled(cluster);
  const { keep = Number.POSITIVE_INFINITY } = options;
  const retention = { time, keep, recordedTime: recordedTimeOf(reports) };
  const backup = await addBackup(directory, cluster.clusterId, retention, (folder) =>
    new ClusterCopy(options, { ...cluster, time, disks: nodesWithDisks(reports) }, folder, warn).run(),
  )
    .catch((error) => throwStorageError(`cannot write a backup to ${directory}`, directory, error))
    .catch((error) => {
      throw error instanceof StorageError ? new CommandError(EXIT.refused, escapeControlChars(error.message)) : error;
    });
  const absent = backup.manifest.nodes.filter(({ member }) => member === null).map(({ node }) => node);
  if (absent.length > 0)
    warn(
      `warning: these nodes store no replicas at present, so a restore starts them with empty directories: ${escapeControlChars(absent.join(', '))}`,
    );
  const { manifest, deleted } = backup;
  print(options.json ? JSON.stringify({ ...originOf(backup), stores: manifest.stores, deleted }) : describe(backup));
  if (options.record === false) return;
  // The backup can be restored even if its time is not recorded, so the command still succeeds.
  await recordBackup(options, manifest).catch((error) => {
    if (!(error instanceof CommandError)) throw error;
    warn(
      `warning: the time of the backup was not recorded for the alert LumeshBackupOld (${error.message}); run lumesh storage record-backup ${directory}`,
    );
  });
}

function describe(backup: AddedBackup): string {
  const stores = backup.manifest.stores.map(
    ({ node, channels, entries, bytes }) =>
      `  ${'Store'.padEnd(16)}${escapeControlChars(node)} (channels: ${channels}, entries: ${entries}, size: ${formatBytes(bytes)})`,
  );
  const deleted = backup.deleted.map((path) => `  ${'Deleted'.padEnd(16)}${path}`);
  return ['The backup of the cluster is complete and verified.', describeOrigin(backup), ...stores, ...deleted].join(
    '\n',
  );
}
