/**
 * Divides `storage.directory` among the `--workers` of one machine, and refuses a number of workers that would leave
 * stored data unused.
 */
import { readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Loaded } from '../../config/load.js';
import { MAX_BOOTSTRAP } from '../../config/sections/storage.js';
import { INTERRUPTED_RESTORE, NAMES } from '../../storage/files/layout.js';
import { CommandError, EXIT } from '../exit.js';

const WORKER_DIRECTORY = /^worker-([1-9][0-9]*)$/;
/** Matches the names that file systems and tools create in an otherwise empty directory. */
const IGNORED_NAME = /^(\..*|lost\+found)$/;
const HELP = 'see "Worker processes" in docs/durability.md';

/**
 * Returns the `--set` values that give worker `index` (from 1) its own subdirectory. The user's `storage.bootstrap`
 * counts machines, but a node counts processes. Multiplying it means that a part of one machine never starts a cluster.
 */
export function storageFlags({ config, folder }: Loaded, index: number, workers: number): string[] {
  const { directory, bootstrap } = config.storage;
  if (directory === '') return [];
  return [
    `storage.directory=${resolve(folder, directory, `worker-${index}`)}`,
    `storage.bootstrap=${Math.min(bootstrap * workers, MAX_BOOTSTRAP)}`,
  ];
}

/** Throws if the data directory holds data that none of `workers` processes would open. 1 means no supervisor. */
export function checkDataDirectory({ config, folder }: Loaded, workers: number): void {
  if (config.storage.directory === '') return;
  const directory = resolve(folder, config.storage.directory);
  const problem = layoutProblem(directory, workers);
  if (problem !== null) throw new CommandError(EXIT.usage, `cannot use ${directory} (storage.directory): ${problem}`);
}

function layoutProblem(directory: string, workers: number): string | null {
  const names = entriesOf(directory).filter((name) => !IGNORED_NAME.test(name));
  if (names.includes(NAMES.unfinishedRestore)) return INTERRUPTED_RESTORE;
  const indexes = names.flatMap((name) => WORKER_DIRECTORY.exec(name)?.[1] ?? []).map(Number);
  const former = Math.max(0, ...indexes);
  if (workers === 1 ? former > 0 : former > workers) {
    const started = workers === 1 ? 'a node without --workers' : `${workers} workers`;
    return `it contains worker-${former}, whose data ${started} would not use; start with --workers ${Math.max(2, former)}, or ${HELP} to remove worker processes`;
  }
  const others = names.filter((name) => !WORKER_DIRECTORY.test(name));
  if (workers === 1 || others.length === 0) return null;
  return `it contains ${others.slice(0, 3).join(', ')}, which no worker process would use; if a node without --workers wrote them, move all its files into ${join(directory, 'worker-1')}; ${HELP}`;
}

function entriesOf(directory: string): string[] {
  try {
    return readdirSync(directory).sort();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw new CommandError(EXIT.usage, `cannot read ${directory} (storage.directory): ${(error as Error).message}`);
  }
}
