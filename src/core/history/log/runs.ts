/**
 * A run is the time between two stops of all nodes with disks. The disks may have been restored from a backup in between,
 * so a later run can use an offset again for another message. Each run has a random ID, which is part of the names of its
 * epochs. The first run of a cluster, epochs in memory and epochs of older releases have the empty ID.
 */

export const RUN_DIGITS = 5;
/** Without a run, the part of an epoch's name after the dash is shorter than this, which is also its maximum length. */
const SUFFIX_DIGITS = 16;

/** Returns the part of an epoch's name after the dash. `serial` is unique within a process and has its counter last. */
export function withRun(serial: string, run: string): string {
  const digits = SUFFIX_DIGITS - RUN_DIGITS;
  return run === '' ? serial : run + serial.padStart(digits, '0').slice(-digits);
}

export function runOf(epoch: string): string {
  const at = epoch.indexOf('-') + 1;
  return epoch.length - at === SUFFIX_DIGITS ? epoch.slice(at, at + RUN_DIGITS) : '';
}
