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

export const isIntactRecord = (key: Buffer, value: Buffer): boolean =>
  value.length >= CHECKSUM_BYTES && crc32(value, crc32(key)) === RESIDUE;

/** Throws StoreDamage if the key or the value was altered. */
function verifyRecord(key: Buffer, value: Buffer): void {
  if (!isIntactRecord(key, value)) throw new StoreDamage(`record ${key.toString('hex', 0, 64)} has a bad checksum`);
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
 *
 * LevelDB skips a table that it cannot read, which omits records and uncovers older versions. classic-level reports that error
 * only at the end of the range, so `next` visits that end before it returns any other page.
 */
export class Scan {
  private readonly iterator: RecordIterator;
  /** The last key that was returned, unless the range has ended. */
  private lastKey: Buffer | null = null;
  /** True if `check` has moved the iterator away from `lastKey`. */
  private isChecked = false;
  /** A failed read. classic-level would answer the next one with an empty page, which looks like the end of the range. */
  private failed: Promise<StoredRecord[]> | null = null;
  /** The size of the page of which classic-level still has a copy, or 0 while a page is being read. */
  private copiedBytes = 0;

  constructor(
    database: Database,
    range: KeyRange,
    private readonly limits = PAGE,
    snapshot?: Snapshot,
  ) {
    const options = { lt: LAST_KEY, ...range, highWaterMarkBytes: limits.bytes, fillCache: false };
    this.iterator = database.openIterator(options, snapshot);
  }

  /** Resolves with an empty page at the end of the range. */
  async next(): Promise<StoredRecord[]> {
    const page = await this.nextUnchecked();
    await this.check();
    return page;
  }

  /** Like `next`, but the page can be wrong until the range has ended or `check` has resolved. */
  async nextUnchecked(): Promise<StoredRecord[]> {
    const position = this.isChecked ? this.lastKey : null;
    this.isChecked = false;
    this.copiedBytes = 0;
    const { page, bytes, isLast } = await this.readFrom(position);
    this.lastKey = isLast ? null : page[page.length - 1][0];
    this.copiedBytes = bytes;
    for (const [key, value] of page) verifyRecord(key, value);
    return page;
  }

  /**
   * Rejects if the scan has skipped a table. The seek to the end steps over the totals of every batch that was written since
   * the scan began, so a long scan of a busy store should not call this for each page.
   */
  async check(): Promise<void> {
    if (this.lastKey === null || this.isChecked) return;
    await this.visitEnd();
    this.isChecked = true;
  }

  /**
   * classic-level keeps a native copy of the last page until a full garbage collection, and V8 does not know its size.
   * Reading an empty page frees the copy. A read error does not matter here, because the caller already has its records.
   */
  async close(): Promise<void> {
    try {
      if (this.copiedBytes > MAX_LEFT_BYTES) await this.visitEnd();
    } catch (error) {
      if (!isSystemError(error) && !isClosed(error)) throw error;
    }
    await this.iterator.close();
  }

  /** Reads the records after `position`, or those at which the iterator stands. Only the last page can be empty. */
  private async readFrom(position: Buffer | null): Promise<{ page: StoredRecord[]; bytes: number; isLast: boolean }> {
    // A seek to the following key would block the event loop while LevelDB skips deleted records.
    if (position !== null) this.seek(position);
    const repeated = position === null ? 0 : 1;
    const records = this.limits.records + repeated;
    const found = await this.read(records);
    const bytes = found.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
    const isLast = found.length < records && bytes <= this.limits.bytes;
    return isLast || found.length > repeated ? { page: found.slice(repeated), bytes, isLast } : this.readFrom(null);
  }

  /** Rejects if the iterator has ever failed to read a table. */
  private async visitEnd(): Promise<void> {
    this.copiedBytes = 0;
    this.seek(LAST_KEY);
    await this.read(1);
  }

  private read(records: number): Promise<StoredRecord[]> {
    const reading: Promise<StoredRecord[]> = this.failed ?? this.iterator.nextv(records);
    return reading.catch((error) => {
      this.failed = reading;
      throw error;
    });
  }

  /** A seek is synchronous. It reads the last blocks of the database or those of the last page, so it rarely needs the disk. */
  private seek(key: Buffer): void {
    const startedAt = performance.now();
    this.iterator.seek(key);
    diskWaits.noteBlockingRead(performance.now() - startedAt);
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
