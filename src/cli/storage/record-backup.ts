/** `lumesh storage record-backup`: tells the cluster when it was last backed up, for the alert `LumeshBackupOld`. */
import { resolve } from 'node:path';
import type { ResultOf } from '../../api/methods/table.js';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { isSystemError, StorageError } from '../../storage/files/errors.js';
import { findBackup, type Manifest } from '../../storage/offline/cluster-backup/manifest.js';
import { CommandError, EXIT } from '../exit.js';
import { call } from '../remote/api-client.js';
import type { ApiCommandOptions } from '../remote/api-commands.js';
import { retry } from './retry.js';

type Print = (text: string) => void;

const sendRecord = (options: ApiCommandOptions, { time, clusterId }: Manifest) =>
  retry(() => call<ResultOf<'storage.backup.record'>>(options, '/v2/storage.backup.record', { time, clusterId }));

/** Throws a CommandError unless at least one node has saved the time. The others get it from that node. */
export async function recordBackup(options: ApiCommandOptions, manifest: Manifest): Promise<void> {
  await sendRecord(options, manifest);
}

export async function recordBackupCommand(
  options: ApiCommandOptions & { readonly clear?: boolean },
  directory: string | undefined,
  print: Print,
  warn: Print,
): Promise<void> {
  if ((directory === undefined) !== (options.clear === true))
    throw new CommandError(EXIT.usage, 'give either the directory of a backup or --clear');
  const { result, text } = directory === undefined ? await clear(options) : await record(options, resolve(directory));
  print(options.json ? JSON.stringify(result) : text);
  if (result.unconfirmed.length > 0)
    warn(
      `warning: the change is not saved on ${escapeControlChars(result.unconfirmed.join(', '))}; a node gets it from the others once it is available`,
    );
}

async function clear(options: ApiCommandOptions) {
  const result = await call<ResultOf<'storage.backup.clearRecord'>>(options, '/v2/storage.backup.clearRecord');
  return { result, text: 'Cleared the time of the last backup. LumeshBackupOld ends within an hour.' };
}

async function record(options: ApiCommandOptions, directory: string) {
  const manifest = await manifestIn(directory);
  const result = await sendRecord(options, manifest);
  const text =
    Date.parse(result.lastBackupAt) > Date.parse(manifest.time)
      ? `The backup of ${manifest.time} is older than the recorded one of ${result.lastBackupAt}, so nothing was changed.`
      : `Recorded the backup of ${manifest.time}.`;
  return { result, text };
}

async function manifestIn(directory: string): Promise<Manifest> {
  const backup = await findBackup(directory).catch((error: Error) => {
    if (error instanceof StorageError) throw new CommandError(EXIT.refused, error.message);
    throw isSystemError(error) ? new CommandError(EXIT.usage, `cannot read ${directory}: ${error.message}`) : error;
  });
  if (backup !== null) return backup.manifest;
  throw new CommandError(
    EXIT.usage,
    `${directory} contains no complete cluster backup; name a directory that lumesh storage backup --cluster has written`,
  );
}
