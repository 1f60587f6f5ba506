/**
 * The running count and checksum of all records, which reveal records that LevelDB has lost or brought back. Records
 * are immutable and have their own CRC-32, so the checksum covers only their IDs.
 */

export interface Totals {
  /** The number of batches written since the store was created. */
  batch: number;
  count: number;
  checksum: number;
}

export const emptyTotals = (): Totals => ({ batch: 0, count: 0, checksum: 0 });

/** Adds a record to the totals, or removes it if `sign` is -1. */
export function countRecord(totals: Totals, id: number, sign: 1 | -1): void {
  totals.count += sign;
  totals.checksum = (totals.checksum + sign * mix(mix(Math.floor(id / 2 ** 32)) ^ id)) >>> 0;
}

/** The 32-bit finalizer of MurmurHash3. With a plain sum of IDs, different sets of records would often look alike. */
function mix(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}
