/** `lumesh storage verify`: checks the data directory of a stopped node. */
import { resolve } from 'node:path';
import { loadConfig } from '../../config/load.js';
import { StorageError } from '../../storage/files/errors.js';
import { storesIn, type Verification, verifyStore } from '../../storage/offline/verify.js';
import { configFile } from '../config-file.js';
import { CommandError, EXIT } from '../exit.js';
import { verificationPrinter } from './progress.js';

export interface VerifyOptions {
  readonly config?: string;
  readonly json?: boolean;
}

/** Prints a summary of each store. Throws a CommandError if one is damaged or cannot be read. */
export async function verifyStorage(
  given: string | undefined,
  options: VerifyOptions,
  print: (text: string) => void,
  warn: (text: string) => void,
): Promise<void> {
  if (given !== undefined && options.config !== undefined)
    throw new CommandError(EXIT.usage, 'both a directory and --config were given; give only one');
  const stores: Verification[] = [];
  try {
    for (const directory of await storesIn(given === undefined ? configuredDirectory(options) : resolve(given)))
      stores.push(await verifyStore(directory, verificationPrinter(warn)));
  } catch (error) {
    throw error instanceof StorageError ? new CommandError(EXIT.usage, error.message) : error;
  }
  print(options.json ? JSON.stringify({ stores }, null, 2) : stores.map(describe).join('\n\n'));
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
