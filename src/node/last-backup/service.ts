/** Keeps the time of the cluster's last complete backup, and exports it as a gauge. */
import { resolve } from 'node:path';
import type { Loaded } from '../../config/load.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import type { Log } from '../../core/ports.js';
import type { Metrics } from '../../observability/prometheus.js';
import { setSharedInterval } from '../../runtime/timers.js';
import type { CleanupStack } from '../lifecycle/cleanup-stack.js';
import { RecordExchange } from './exchange.js';
import { LocalRecord } from './local-record.js';
import { type BackupRecordMethods, backupRecordMethods } from './methods.js';

const CHECK_INTERVAL_MS = 500;

interface LastBackupDeps {
  readonly mesh: Mesh;
  readonly metrics: Metrics;
  readonly log: Log;
}

export interface LastBackup {
  readonly methods: BackupRecordMethods;
  /** Returns the Unix time in milliseconds, or null if no backup is recorded or the node has no data directory. */
  time(): number | null;
}

/** The node must already have opened its data directory, if it has one. */
export async function startLastBackup(
  { config, folder }: Loaded,
  { mesh, metrics, log }: LastBackupDeps,
  cleanup: CleanupStack,
): Promise<LastBackup> {
  const { directory } = config.storage;
  const local = directory === '' ? undefined : await LocalRecord.load(resolve(folder, directory), log);
  const exchange = new RecordExchange(mesh, local);
  const time = (): number | null => local?.current?.time ?? null;
  if (local !== undefined) {
    cleanup.add(() => local.close());
    cleanup.add(setSharedInterval(CHECK_INTERVAL_MS, () => void exchange.tick()));
    metrics.gauge('storage_last_backup_timestamp_seconds', () => {
      const ms = time();
      return ms === null ? null : ms / 1000;
    });
  }
  return { methods: backupRecordMethods(exchange), time };
}
