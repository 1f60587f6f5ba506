/** The index of a log's idempotency keys. A record lists the offsets of the entries with one key, highest first. */

import type { Database } from '../files/database.js';
import { ByteReader } from './bytes.js';
import { indexKey } from './keys.js';
import { newValue, type RecordBatch } from './record-batch.js';
import { type Footprint, footprintOf, getRecord } from './records.js';

/** A key is used again only after its entry has expired. The earlier offsets matter only if the log is truncated. */
const MAX_OFFSETS = 8;

const decodeOffsets = (value: Buffer | undefined): number[] =>
  value === undefined ? [] : new ByteReader(value).list((reader) => reader.number());

export function findOffset(database: Database, logId: number, key: string): number | null {
  return decodeOffsets(getRecord(database, indexKey(logId, key)))[0] ?? null;
}

interface Listing {
  readonly recordKey: Buffer;
  readonly stored: Footprint | null;
  offsets: number[];
}

/** Collects one batch's changes to the index of one log, so that each record is read and written once. */
export class IndexUpdate {
  private readonly listings = new Map<string, Listing>();

  constructor(
    private readonly batch: RecordBatch,
    private readonly logId: number,
  ) {}

  add(key: string, offset: number): void {
    const listing = this.listingOf(key);
    listing.offsets = [offset, ...listing.offsets].sort((a, b) => b - a).slice(0, MAX_OFFSETS);
  }

  remove(key: string, offset: number): void {
    const listing = this.listingOf(key);
    listing.offsets = listing.offsets.filter((one) => one !== offset);
  }

  finish(): void {
    for (const { recordKey, stored, offsets } of this.listings.values()) {
      if (offsets.length > 0) {
        const value = newValue().number(offsets.length);
        for (const offset of offsets) value.number(offset);
        this.batch.put(recordKey, value, stored);
      } else if (stored !== null) this.batch.remove(recordKey, stored);
    }
  }

  private listingOf(key: string): Listing {
    let listing = this.listings.get(key);
    if (listing === undefined) {
      const recordKey = indexKey(this.logId, key);
      const value = getRecord(this.batch.database, recordKey);
      listing = { recordKey, stored: value === undefined ? null : footprintOf(value), offsets: decodeOffsets(value) };
      this.listings.set(key, listing);
    }
    return listing;
  }
}
