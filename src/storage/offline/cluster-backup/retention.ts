/** Chooses the backups that `--keep` deletes. */
import type { ClusterBackup } from './manifest.js';

const HOUR_MS = 3_600_000;
/**
 * A backup that follows another one within this time counts as its retry. The time is longer than the six hours for
 * which the supplied jobs let an attempt run, and shorter than half a day.
 */
const RETRY_MS = 10 * HOUR_MS;
/** A longer gap between two backups shows that the earlier one is outdated, even for a monthly job. */
const OUTDATED_MS = 32 * 24 * HOUR_MS;

export interface Retention {
  /** The time of the new backup. */
  readonly time: string;
  /** The number of backups that remain, including the new one. */
  readonly keep: number;
  /** The time of the last backup that the cluster has recorded, or null. */
  readonly recordedTime: string | null;
}

/**
 * Returns the surplus among the `earlier` backups, which are sorted by time. A job can fail after its backup, for example
 * in an upload, and each retry then adds another one. The backups that were soon followed by another therefore go first,
 * so that the attempts of one night replace each other. For a nightly or an hourly job that succeeds, the oldest goes first.
 */
export function surplusOf(earlier: readonly ClusterBackup[], { time, keep, recordedTime }: Retention): ClusterBackup[] {
  const count = Math.max(0, earlier.length + 1 - keep);
  const times = [...earlier.map(({ manifest }) => manifest.time), time].map(Date.parse);
  const gaps = earlier.map((_, i) => times[i + 1] - times[i]);
  // Delete by age if there is an outdated backup and the previous run has succeeded. All backups of an hourly job look
  // like retries, except the last one before each outage, which would otherwise be kept forever.
  const hasSucceeded = recordedTime === earlier.at(-1)?.manifest.time;
  if (hasSucceeded && gaps.some((gap) => gap > OUTDATED_MS)) return earlier.slice(0, count);
  const repeated = earlier.filter((_, i) => gaps[i] < RETRY_MS);
  const others = earlier.filter((_, i) => gaps[i] >= RETRY_MS);
  return [...repeated, ...others].slice(0, count);
}
