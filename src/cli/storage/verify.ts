/** `lumesh storage verify`: checks a backup, or the data directory of a stopped node. */
import { existsSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { loadConfig } from '../../config/load.js';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { StorageError, throwStorageError } from '../../storage/files/errors.js';
import { NAMES } from '../../storage/files/layout.js';
import { checkBackup, lastResort } from '../../storage/offline/cluster-backup/checks.js';
import { type ClusterBackup, findBackup } from '../../storage/offline/cluster-backup/manifest.js';
import { checkNoLinks } from '../../storage/offline/copy-files.js';
import { storesIn, type Verification, verifyStore } from '../../storage/offline/verify.js';
import { configFile } from '../config-file.js';
import { CommandError, EXIT } from '../exit.js';
import { describeOrigin, originOf } from './backup-origin.js';
import { verificationPrinter } from './progress.js';

type Print = (text: string) => void;

export interface VerifyOptions {
  readonly config?: string;
  readonly json?: boolean;
}

/** Prints a summary of each store. Throws a CommandError if one is damaged or cannot be read. */
export async function verifyStorage(
  given: string | undefined,
  options: VerifyOptions,
  print: Print,
  warn: Print,
): Promise<void> {
  if (given !== undefined && options.config !== undefined)
    throw new CommandError(EXIT.usage, 'both a directory and --config were given; give only one');
  const directory = given === undefined ? configuredDirectory(options) : resolve(given);
  try {
    const backup = await findBackup(directory).catch((error) =>
      error instanceof StorageError
        ? Promise.reject(new CommandError(EXIT.refused, error.message))
        : throwStorageError(`cannot verify ${directory}`, directory, error),
    );
    await (backup === null
      ? verifyStores(directory, options, print, warn)
      : verifyBackup(backup, options, print, warn));
  } catch (error) {
    throw error instanceof StorageError ? new CommandError(EXIT.usage, error.message) : error;
  }
}

async function verifyBackup(backup: ClusterBackup, { json }: VerifyOptions, print: Print, warn: Print): Promise<void> {
  const { damage, stores } = await checkBackup(backup, verificationPrinter(warn));
  const title = damage === null ? 'is an intact backup of a cluster' : `is damaged: ${damage}`;
  if (json) print(JSON.stringify({ backup: { ...originOf(backup), damage }, stores }, null, 2));
  else print([`${backup.path} ${title}\n${describeOrigin(backup)}`, ...stores.map(describe)].join('\n\n'));
  if (damage === null) return;
  const text = 'this backup cannot be restored; use another copy of it, or an older backup';
  const isStoreDamaged = stores.some((store) => store.damage !== null);
  throw new CommandError(EXIT.refused, isStoreDamaged ? escapeControlChars(`${text}; ${lastResort(backup)}`) : text);
}

async function verifyStores(directory: string, { json }: VerifyOptions, print: Print, warn: Print): Promise<void> {
  const stores: Verification[] = [];
  for (const path of await storesIn(directory)) {
    stores.push(await verifyStore(path, verificationPrinter(warn)));
    // Check for symbolic links only in a backup, which has no lock file. A restore refuses such links, but a node accepts
    // them.
    if (!existsSync(join(path, NAMES.lock)))
      await checkNoLinks(path).catch((error) => throwStorageError(`cannot verify ${path}`, path, error));
  }
  print(json ? JSON.stringify({ stores }, null, 2) : stores.map(describe).join('\n\n'));
  // The workers of a machine stop one after another, so their terms can differ.
  const machines = stores.filter((store) => !/^worker-\d+$/.test(basename(store.directory)));
  if (new Set(machines.flatMap(({ summary }) => summary?.term ?? [])).size > 1)
    warn(
      'warning: these stores are from different terms; if they are copies of running nodes, the nodes with disks changed between the copies, and a restore can lack channels',
    );
  if (stores.some(({ damage }) => damage !== null))
    throw new CommandError(
      EXIT.refused,
      'at its next start, the node moves a damaged store to damaged/ and copies its data from the other nodes; if there are none, run lumesh storage repair or restore a backup',
    );
}

function configuredDirectory(options: VerifyOptions): string {
  const { config, folder } = loadConfig({ file: configFile(undefined, options.config), env: process.env });
  if (config.storage.directory !== '') return resolve(folder, config.storage.directory);
  throw new CommandError(EXIT.usage, 'no data directory to verify: name one, or set storage.directory');
}

function describe({ directory, damage, summary, wasLocked, damagedStores, setAsideFiles }: Verification): string {
  const rows: [string, string | number][] = [];
  if (summary !== null)
    rows.push(
      ['Format', summary.format],
      ['Node', summary.nodeId ?? 'none yet'],
      ['Disk', summary.diskId ?? 'none yet'],
      ['Cluster', summary.clusterId ?? 'none yet'],
      ['Term', summary.term],
      ['Last used', summary.lastUsed ?? 'unknown'],
      ['Channels', summary.channels],
      ['Messages', summary.messages],
      ['Payload bytes', summary.payloadBytes],
    );
  if (summary?.mapEntries) rows.push(['Map log entries', summary.mapEntries]);
  for (const path of damagedStores) rows.push(['Earlier damage', path]);
  for (const path of setAsideFiles) rows.push(['Set aside', path]);
  if (damagedStores.length > 0 && summary?.channels === 0)
    rows.push([
      'Warning',
      'this store is empty and replaces a damaged one; on a single node, run lumesh storage repair',
    ]);
  if (!wasLocked)
    rows.push([
      'Warning',
      'the directory is read-only and cannot be locked; if a node is using it, stop the node and verify again',
    ]);
  const title = damage === null ? `${directory} is intact` : `${directory} is damaged: ${damage}`;
  return [title, ...rows.map(([name, value]) => `  ${name.padEnd(16)}${value}`)].join('\n');
}
