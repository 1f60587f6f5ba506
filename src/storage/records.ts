/** Reads records and verifies their checksums. A value ends with the CRC-32 of the key and of the rest of the value. */
import { crc32 } from 'node:zlib';
import type { Database } from './database.js';
import { StoreDamage } from './errors.js';
import type { KeyRange } from './keys.js';

export type StoredRecord = readonly [key: Buffer, value: Buffer];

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

type ScanRange = KeyRange & { readonly snapshot?: ReturnType<Database['snapshot']> };

const CHECKSUM_BYTES = 4;
/** The CRC-32 of any bytes that are followed by their own CRC-32. */
const RESIDUE = 0x2144df1c;
/** The limits of a page that can be processed without a noticeable pause. */
export const PAGE: PageLimits = { records: 2048, bytes: 1_048_576 };

export const footprintOf = (value: Buffer): Footprint => ({
  checksum: value.readUInt32LE(value.length - CHECKSUM_BYTES),
  length: value.length,
});

/** Returns the footprint of a record whose value is only its checksum. */
export const emptyFootprintOf = (key: Buffer): Footprint => ({ checksum: crc32(key), length: CHECKSUM_BYTES });

/** Throws StoreDamage if the key or the value was altered. */
export function verifyRecord(key: Buffer, value: Buffer): void {
  if (value.length < CHECKSUM_BYTES || crc32(value, crc32(key)) !== RESIDUE)
    throw new StoreDamage(`record ${key.toString('hex', 0, 64)} has a bad checksum`);
}

export function getRecord(database: Database, key: Buffer): Buffer | undefined {
  const value = database.getSync(key);
  if (value !== undefined) verifyRecord(key, value);
  return value;
}

/** Reads the verified records of a range in pages. It sees the database as it was when the scan was created. */
export class Scan {
  private readonly iterator: ReturnType<typeof iterate>;

  constructor(
    database: Database,
    range: ScanRange,
    private readonly limits = PAGE,
  ) {
    this.iterator = iterate(database, range, limits.bytes);
  }

  /** Resolves with an empty page at the end of the range. */
  async next(): Promise<StoredRecord[]> {
    const page = await this.iterator.nextv(this.limits.records);
    for (const [key, value] of page) verifyRecord(key, value);
    return page;
  }

  close(): Promise<void> {
    return this.iterator.close();
  }

  async *[Symbol.asyncIterator](): AsyncIterator<StoredRecord[]> {
    try {
      for (let page = await this.next(); page.length > 0; page = await this.next()) yield page;
    } finally {
      await this.close();
    }
  }
}

const iterate = (database: Database, range: ScanRange, highWaterMarkBytes: number) =>
  database.iterator<Buffer, Buffer>({ ...range, highWaterMarkBytes, fillCache: false });

/** Reads the first page of a range. */
export function readPage(database: Database, range: KeyRange, limits = PAGE): Promise<StoredRecord[]> {
  const scan = new Scan(database, range, limits);
  return scan.next().finally(() => scan.close());
}
