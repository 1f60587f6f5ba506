/** `lumesh storage restore`: fills the empty data directory of a stopped node from a backup. */
import { resolve } from 'node:path';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { StorageError } from '../../storage/files/errors.js';
import { type Restored, restore } from '../../storage/offline/restore/restore.js';
import { CommandError, EXIT } from '../exit.js';
import { describeOrigin, originOf } from './backup-origin.js';
import { progressPrinter, verificationPrinter } from './progress.js';

type Print = (text: string) => void;

/** `warn` writes to standard error. */
export async function restoreStorage(
  source: string,
  target: string,
  { node, json }: { readonly node: string; readonly json?: boolean },
  print: Print,
  warn: Print,
): Promise<void> {
  const directory = resolve(target);
  const options = { machine: node, onProgress: progressPrinter(warn), onVerified: verificationPrinter(warn) };
  const result = await restore(resolve(source), directory, options).catch((error) => {
    throw error instanceof StorageError ? new CommandError(EXIT.refused, escapeControlChars(error.message)) : error;
  });
  const { backup, outcome, stores } = result;
  if (json) return print(JSON.stringify({ directory, node, outcome, backup: backup && originOf(backup), stores }));
  print(escapeControlChars(describe(result, directory, node)));
  if (backup !== null) print(describeOrigin(backup));
  print('Restore every node from the same backup, and then start all of them together.');
}

function describe({ outcome, stores }: Restored, directory: string, node: string): string {
  const sum = (field: 'channels' | 'messages'): number => stores.reduce((total, store) => total + store[field], 0);
  switch (outcome) {
    case 'restored':
      return `${directory} holds the verified data of ${node} (channels: ${sum('channels')}, messages: ${sum('messages')}).`;
    case 'repeated':
      return `${directory} has already been restored for ${node} from this backup.`;
    case 'empty':
      return `${directory} stays empty, because ${node} stored no replicas when the backup was taken. It will copy them from the other nodes.`;
  }
}
