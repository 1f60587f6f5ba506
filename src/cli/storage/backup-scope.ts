/** Decides which stores one `lumesh storage backup` copies, and finds the stores that it leaves out. */
import { basename, dirname } from 'node:path';
import type { BackupStart, StorageReport } from '../../node/admin/reports.js';
import { workerId } from '../../node/workers/worker-group.js';

/**
 * Returns the nodes to copy. Several nodes are the workers of one machine, in order. `named` is the value of `--node`,
 * and `started` is the response of that node or of the one that serves the API.
 */
export function nodesToCopy(
  directory: string,
  named: string | undefined,
  started: Pick<BackupStart, 'node' | 'workers'>,
  disks: readonly string[],
): readonly string[] {
  const workers = started.workers ?? workersByName(started.node, disks);
  // The first worker has the name of its machine, so only the names of the others select a single worker.
  const [machine] = workers;
  if (workers.length < 2 || (named && named !== machine)) return [started.node];
  // A machine can itself be called worker-1, and so can the directory of its backup.
  const isMachineDirectory = basename(directory) === machine && basename(dirname(directory)) !== machine;
  return basename(directory) === 'worker-1' && !isMachineDirectory ? [machine] : workers;
}

/** A release before 0.14.0 does not list its workers, so they are recognized by their names. */
function workersByName(node: string, disks: readonly string[]): string[] {
  const stem = node.replace(/\.\d+$/, '');
  const machine = disks.includes(stem) ? stem : node;
  const indexes = disks.map((name) => {
    const index = Number(/\.(\d{1,3})$/.exec(name)?.[1] ?? 1);
    return name === workerId(machine, index) ? index : 1;
  });
  return Array.from({ length: Math.max(...indexes) }, (_, i) => workerId(machine, i + 1));
}

/** Returns the names of all nodes with disks, including those that are stopped or do not respond. */
export function nodesWithDisks(reports: readonly StorageReport[]): string[] {
  const names = reports.flatMap(({ node, storage }) => {
    if (storage === null) return [];
    const { members, missing, warnings = [] } = storage;
    const away = warnings.flatMap(({ reason, nodes }) => (reason === 'node_away' ? nodes : []));
    return [node, ...[...members, ...missing].map(({ nodeId }) => nodeId), ...away];
  });
  return [...new Set(names)].sort();
}
