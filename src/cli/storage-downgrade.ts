/** `lumesh storage downgrade`: prepares the data directory of a stopped node for a rollback. */
import { resolve } from 'node:path';
import { StorageError } from '../storage/files/errors.js';
import { downgradeStore } from '../storage/offline/format-1/downgrade.js';
import { storesIn } from '../storage/offline/verify.js';
import { CommandError, EXIT } from './exit.js';
import { progressPrinter } from './storage-progress.js';
import { formatBytes } from './table.js';

type Print = (text: string) => void;

/** Downgrades the store in a directory, or the store of each worker. `warn` writes to standard error. */
export async function downgradeStorage(given: string, print: Print, warn: Print): Promise<void> {
  for (const directory of await storesIn(resolve(given))) {
    const summary = await downgradeStore(directory, progressPrinter(warn)).catch((error) => {
      throw error instanceof StorageError ? new CommandError(EXIT.refused, error.message) : error;
    });
    if (summary === null) print(`${directory} has storage format 1 already.`);
    else
      print(
        `${directory} now has storage format 1 (channels: ${summary.channels}, messages: ${summary.messages}).\n` +
          `Release 0.4.0 loads them into about ${formatBytes(summary.memoryBytes)} of memory; historyBytes must be higher than that.`,
      );
  }
}
