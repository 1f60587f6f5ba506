/** Reads records and verifies their checksums. A value ends with the CRC-32 of the key and of the rest of the value. */
import { crc32 } from 'node:zlib';
import { diskWaits } from '../../runtime/disk-waits.js';
import type { Database } from '../files/database.js';
import { isClosed, isSystemError, StoreDamage } from '../files/errors.js';
import type { RecordIterator, Snapshot } from '../files/level.js';
import { type KeyRange, LAST_KEY } from './keys.js';

export type StoredRecord = readonly [key: Buffer, value: Buffer];

/** The value of each requested key, or undefined if it has no record. */
export type FoundRecords = (Buffer | undefined)[];

/** The share of a stored record in the totals, which a batch needs to replace or remove the record. */
export interface Footprint {
  readonly checksum: number;
  /** The length of the value. */
  readonly length: number;
}

export interface PageLimits {
  readonly records: number;
  /** A page ends with the record that exceeds this size. */
  readonly bytes: number;
}

export const CHECKSUM_BYTES = 4;
/** The CRC-32 of any bytes that are followed by their own CRC-32. */
const RESIDUE = 0x2144df1c;
/** A page of up to this size is left to the garbage collector. */
const MAX_LEFT_BYTES = 4096;
/** The limits of a page that can be processed without a noticeable pause. */
export const PAGE: PageLimits = { records: 2048, bytes: 1_048_576 };

export const footprintOf = (value: Buffer): Footprint => ({
  checksum: value.readUInt32LE(value.length - CHECKSUM_BYTES),
  length: value.length,
});

/** Returns the footprint of a record whose value is only its checksum. */
export const emptyFootprintOf = (key: Buffer): Footprint => ({ checksum: crc32(key), length: CHECKSUM_BYTES });

/** Throws StoreDamage if the key or the value was altered. */
function verifyRecord(key: Buffer, value: Buffer): void {
  if (value.length < CHECKSUM_BYTES || crc32(value, crc32(key)) !== RESIDUE)
    throw new StoreDamage(`record ${key.toString('hex', 0, 64)} has a bad checksum`);
}

/** Blocks the event loop if the record is not in the page cache. */
export function getRecord(database: Database, key: Buffer, snapshot?: Snapshot): Buffer | undefined {
  const startedAt = performance.now();
  const value = snapshot ? database.getSync<Buffer, Buffer>(key, { snapshot }) : database.getSync(key);
  diskWaits.noteBlockingRead(performance.now() - startedAt);
  if (value !== undefined) verifyRecord(key, value);
  return value;
}

/** Reads records of one state of the database in the thread pool. */
export async function fetchRecords(database: Database, keys: Buffer[]): Promise<FoundRecords> {
  const values = await database.lookUp(keys);
  diskWaits.noteBackgroundRead();
  for (const [i, value] of values.entries()) if (value !== undefined) verifyRecord(keys[i], value);
  return values;
}

/**
 * Reads the verified records of a range in pages. It sees the database as it was when the scan was created, or when the
 * snapshot was taken.
 */
export class Scan {
  private readonly iterator: RecordIterator;
  /** The size of the last page, or 0 while a page is being read. */
  private pageBytes = 0;

  constructor(
    database: Database,
    range: KeyRange,
    private readonly limits = PAGE,
    snapshot?: Snapshot,
  ) {
    this.iterator = database.openIterator({ ...range, highWaterMarkBytes: limits.bytes, fillCache: false }, snapshot);
  }

  /** Resolves with an empty page at the end of the range. */
  async next(): Promise<StoredRecord[]> {
    this.pageBytes = 0;
    const page = await this.iterator.nextv(this.limits.records);
    for (const [key, value] of page) {
      verifyRecord(key, value);
      this.pageBytes += value.length;
    }
    return page;
  }

  async close(): Promise<void> {
    if (this.pageBytes > MAX_LEFT_BYTES) await this.releasePage();
    await this.iterator.close();
  }

  /**
   * classic-level keeps a native copy of the last page until a full garbage collection, and V8 does not know its size.
   * Reading an empty page frees the copy. A read error does not matter, because the caller already has its records.
   */
  private async releasePage(): Promise<void> {
    this.pageBytes = 0;
    try {
      // A seek is synchronous. This one always reads the same few blocks, so they are usually cached.
      const startedAt = performance.now();
      this.iterator.seek(LAST_KEY);
      diskWaits.noteBlockingRead(performance.now() - startedAt);
      await this.iterator.nextv(1);
    } catch (error) {
      if (!isSystemError(error) && !isClosed(error)) throw error;
    }
  }

  async *[Symbol.asyncIterator](): AsyncIterator<StoredRecord[]> {
    try {
      for (let page = await this.next(); page.length > 0; page = await this.next()) yield page;
    } finally {
      await this.close();
    }
  }
}

/** Reads the first page of a range. */
export function readPage(database: Database, range: KeyRange, limits = PAGE): Promise<StoredRecord[]> {
  const scan = new Scan(database, range, limits);
  return scan.next().finally(() => scan.close());
}
