/** `lumesh storage backup`: reads snapshots of a running machine's stores through the API, and writes them on this one. */
import { basename, join, resolve } from 'node:path';
import type { BackupPart, BackupStart, StorageReport } from '../../node/admin/reports.js';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { StorageError } from '../../storage/files/errors.js';
import { type BackupSummary, writeBackup, writeBackupGroup } from '../../storage/offline/backup.js';
import { CommandError, EXIT } from '../exit.js';
import { formatBytes } from '../output/table.js';
import { call } from '../remote/api-client.js';
import type { ApiCommandOptions } from '../remote/api-commands.js';
import { type BackupScope, nodesToCopy, nodesWithDisks, workersOf } from './backup-scope.js';
import type { ClusterBackupOptions } from './cluster-backup.js';
import { fetchReports } from './commands.js';
import { progressPrinter, verificationPrinter } from './progress.js';

type Print = (text: string) => void;
type BackupOptions = ClusterBackupOptions & BackupScope;

interface Copy extends BackupSummary {
  readonly node: string;
  readonly directory: string;
}

interface Copied {
  readonly copies: readonly Copy[];
  /** The other nodes with disks. */
  readonly omitted: readonly string[];
  /** The report of a copied node that may lack messages. */
  readonly unsettled: StorageReport | undefined;
}

/** `warn` writes to standard error. */
export async function backup(options: BackupOptions, target: string, print: Print, warn: Print): Promise<void> {
  const directory = resolve(target);
  const misplaced = (['keep', 'from'] as const).find((name) => options[name] !== undefined);
  if (misplaced !== undefined) throw new CommandError(EXIT.usage, `--${misplaced} requires --cluster`);
  if (options.record === false) throw new CommandError(EXIT.usage, '--no-record requires --cluster');
  // The directory is checked first, because a new snapshot ends any other backup of the node.
  const copied = await writeBackupGroup(directory, (result) => copyStores(options, directory, result, warn)).catch(
    (error) => {
      throw error instanceof StorageError ? new CommandError(EXIT.refused, error.message) : error;
    },
  );
  printCopies(options, directory, copied, print);
  // The copy stays, because it may be all that is left of a cluster that has lost its other disks.
  if (copied.unsettled !== undefined) {
    const { node, state } = copied.unsettled;
    const text = `the storage state of ${node} is ${state}, so the copy may lack messages and is not a backup of the cluster; repeat the command when lumesh storage status shows settled`;
    throw new CommandError(EXIT.refused, escapeControlChars(text));
  }
}

function printCopies(options: BackupOptions, directory: string, copied: Copied, print: Print): void {
  const { copies, omitted, unsettled } = copied;
  if (options.json) {
    const sum = (field: 'channels' | 'messages' | 'mapEntries' | 'bytes'): number =>
      copies.reduce((total, copy) => total + copy[field], 0);
    const counts = { channels: sum('channels'), messages: sum('messages'), mapEntries: sum('mapEntries') };
    return print(JSON.stringify({ ...copies[0], directory, ...counts, bytes: sum('bytes'), stores: copies, omitted }));
  }
  for (const copy of copies) print(describe(copy, unsettled === undefined ? 'verified backup' : 'copy'));
  if (omitted.length > 0)
    print(
      `A restore also needs the backups of these nodes with disks: ${escapeControlChars(omitted.join(', '))}. They must not change between the copies, which --cluster ensures.`,
    );
}

/** Writes the copies to `result`, from where they will be moved to `directory`. */
async function copyStores(options: BackupOptions, directory: string, result: string, warn: Print): Promise<Copied> {
  const reports = await fetchReports(options);
  const disks = nodesWithDisks(reports);
  const first = await takeSnapshot(options, options.node ?? options.machine);
  const workers = workersOf(first, disks);
  const nodes = nodesToCopy(directory, options, workers);
  // The first worker has the name of its machine, so a job from before `--workers` was added selects only that worker.
  if (workers.length > 1 && options.node === workers[0] && basename(directory) !== 'worker-1')
    warn(
      `warning: --node copies only the first of this machine's ${workers.length} worker processes; use --machine instead to copy all of them`,
    );
  const omitted = disks.filter((node) => !nodes.includes(node));
  const copy = async (node: string, path: string): Promise<Copy> => {
    const snapshot = node === first.node && node === nodes[0] ? first : await takeSnapshot(options, node);
    return copySnapshot(options, snapshot, path, warn);
  };
  const unsettled = reports.find(({ node, state }) => nodes.includes(node) && state !== 'settled');
  if (nodes.length === 1) return { copies: [{ ...(await copy(nodes[0], result)), directory }], omitted, unsettled };

  const before = placementOf(nodes, reports);
  const copies: Copy[] = [];
  for (const [i, node] of nodes.entries()) {
    const name = `worker-${i + 1}`;
    copies.push({ ...(await copy(node, join(result, name))), directory: join(directory, name) });
  }
  if (placementOf(nodes, await fetchReports(options)) !== before)
    throw refusal(
      nodes[0],
      'the nodes with disks changed during the copy, so channels may have moved between its workers',
    );
  return { copies, omitted, unsettled };
}

/** Returns a value that changes whenever channels can move between the workers. Throws if one of them is down. */
function placementOf(workers: readonly string[], reports: readonly StorageReport[]): string {
  const states = workers.map((worker) => {
    const storage = reports.find(({ node }) => node === worker)?.storage;
    if (!storage) throw refusal(workers[0], `its worker process ${worker} is not running or does not respond`);
    return `${storage.term} ${storage.state}`;
  });
  return states.join();
}

function refusal(machine: string, reason: string): CommandError {
  const text = `cannot back up ${machine}: ${reason}; try again when lumesh storage status shows every worker as settled`;
  return new CommandError(EXIT.refused, escapeControlChars(text));
}

function takeSnapshot(options: ApiCommandOptions, node: string | undefined): Promise<BackupStart> {
  return call(options, '/v1/storage/backup', { node });
}

async function copySnapshot(
  options: ApiCommandOptions,
  snapshot: BackupStart,
  directory: string,
  warn: Print,
): Promise<Copy> {
  const { node, bytes: totalBytes } = snapshot;
  // The node releases the snapshot after its last part, or when it is no longer read.
  const source = { totalBytes, next: () => readPage(options, snapshot), close: () => Promise.resolve() };
  const summary = await writeBackup(directory, () => source, progressPrinter(warn), verificationPrinter(warn));
  if (!summary.hasOtherFiles)
    warn(
      `warning: ${escapeControlChars(node)} runs a release before 0.6.0, which sends only its store; copy revocations.json and set-aside/ from its data directory into the backup`,
    );
  return { node, directory, ...summary };
}

async function readPage(options: ApiCommandOptions, { node, id }: BackupStart): Promise<Buffer> {
  const parts: Buffer[] = [];
  for (;;) {
    const { data, continues } = await call<BackupPart>(options, '/v1/storage/backup/read', { node, id });
    parts.push(Buffer.from(data, 'base64'));
    if (!continues) return Buffer.concat(parts);
  }
}

function describe({ node, directory, channels, messages, mapEntries, bytes }: Copy, kind: string): string {
  const maps = mapEntries === 0 ? '' : `, map log entries: ${mapEntries}`;
  return `${directory} holds a ${kind} of ${escapeControlChars(node)} (channels: ${channels}, messages: ${messages}${maps}, size: ${formatBytes(bytes)}).`;
}
