/** The record that every batch writes. It describes all other records, and so reveals lost and resurrected ones. */

import { StoreDamage } from '../files/errors.js';
import { ByteReader, type ByteWriter } from './bytes.js';
import { isKind } from './keys.js';
import { CHECKSUM_BYTES, footprintOf, type StoredRecord } from './records.js';

export const emptyTotals = () => ({
  /** The number of batches written since the store was created. */
  batch: 0,
  /** The number of records, the sum of their checksums modulo 2^32, and their approximate size on disk. */
  records: 0,
  checksum: 0,
  recordBytes: 0,
  lastLogId: 0,
  /** The `StoreTotals` of the port. */
  channels: 0,
  emptyChannels: 0,
  entries: 0,
  bytes: 0,
  /** The size of all chunks, including the entries that wait for a sweep. */
  chunkBytes: 0,
  /** The number of trimmed and dropped logs that wait for a sweep. */
  unsweptLogs: 0,
  /** The size of the removed records that no compaction has erased yet. */
  removedBytes: 0,
  /** 1 if every stored erasure is applied or listed in a head. A release before 0.8.0 drops this field when it writes. */
  tracksErasures: 0,
});

export type Totals = ReturnType<typeof emptyTotals>;

/** The stored order of the fields is their order above. */
const FIELDS = Object.keys(emptyTotals()) as (keyof Totals)[];

export function writeTotals(writer: ByteWriter, totals: Totals): ByteWriter {
  for (const field of FIELDS) writer.number(totals[field]);
  return writer;
}

export function decodeTotals(value: Buffer): Totals {
  const reader = new ByteReader(value.subarray(0, -CHECKSUM_BYTES));
  const totals = emptyTotals();
  for (const field of FIELDS) if (!reader.isAtEnd) totals[field] = reader.number();
  return totals;
}

/** Counts the records that a scan finds, for comparison with the totals. */
export class Tally {
  constructor(
    public records = 0,
    public checksum = 0,
  ) {}

  /** Adds a record, or removes it if `sign` is -1. */
  count(checksum: number, sign: 1 | -1): void {
    this.records += sign;
    this.checksum = (this.checksum + sign * checksum) >>> 0;
  }

  countPage(page: readonly StoredRecord[]): void {
    for (const [key, value] of page) if (!isKind(key, 'totals')) this.count(footprintOf(value).checksum, 1);
  }

  /** Throws StoreDamage if the records are not those that the totals describe. */
  compare({ records, checksum }: Pick<Totals, 'records' | 'checksum'>): void {
    if (this.records !== records)
      throw new StoreDamage(`the database has ${this.records} records instead of ${records}`);
    if (this.checksum !== checksum) throw new StoreDamage('the database lacks some records and contains removed ones');
  }
}
