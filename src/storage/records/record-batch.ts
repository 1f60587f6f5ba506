/** Collects the records of one atomic write, adds their checksums, and keeps the totals in step. */
import { crc32 } from 'node:zlib';
import type { ChainedBatch } from 'classic-level';
import { diskWaits } from '../../runtime/disk-waits.js';
import type { Database } from '../files/database.js';
import { ByteWriter } from './bytes.js';
import { totalsKey } from './keys.js';
import { type Footprint, type FoundRecords, fetchRecords, footprintOf, getRecord } from './records.js';
import { type Totals, writeTotals } from './totals.js';

/** Learns of each record that a batch adds, or removes if `sign` is -1. */
export type RecordObserver = (key: Buffer, checksum: number, sign: 1 | -1) => void;

/** Returns the new value of a record, or null to remove it. `stored` is undefined if the record does not exist. */
type Rewrite = (stored: Buffer | undefined) => ByteWriter | null;

/** The approximate size of LevelDB's framing of a record. */
const FRAMING_BYTES = 12;
/** LevelDB copies each value at once, so all batches can share one buffer. */
const writer = new ByteWriter();

/** Returns the writer for the value of the next `put`. */
export const newValue = (): ByteWriter => writer.reset();

export class RecordBatch {
  /** The totals after this batch. */
  readonly totals: Totals;
  /** The approximate size of the write. */
  bytes = 0;
  /** The lowest storage format that has all kinds of records in the batch. */
  format = 2;
  /** True while the batch waits for a read. */
  isFetching = false;
  private readonly postponed: { readonly key: Buffer; readonly rewrite: Rewrite }[] = [];
  /** A chained batch costs a fraction of the CPU time of a batch that is passed as an array. */
  private readonly operations: ChainedBatch<Database, Buffer, Buffer>;

  constructor(
    readonly database: Database,
    previous: Totals,
    private readonly observer: RecordObserver | null = null,
  ) {
    this.totals = { ...previous };
    this.operations = database.batch();
  }

  /** Appends the checksum to the value, and stores the record. `replaced` is the record that has this key now, or null. */
  put(key: Buffer, value: ByteWriter, replaced: Footprint | null): Footprint {
    if (replaced !== null) this.count(key, replaced, -1);
    const footprint = this.store(key, value);
    this.count(key, footprint, 1);
    return footprint;
  }

  /** Changes a record that has to be read first. While the disk is slow, `finishRewrites` does that. */
  rewrite(key: Buffer, rewrite: Rewrite): void {
    if (diskWaits.isSlow()) this.postponed.push({ key, rewrite });
    else this.applyRewrite(key, rewrite, getRecord(this.database, key));
  }

  /** Returns a promise if any rewrites were postponed. Until it resolves, `bytes` and `totals` do not include them. */
  finishRewrites(): Promise<void> | undefined {
    if (this.postponed.length === 0) return undefined;
    const postponed = this.postponed.splice(0);
    return this.fetch(postponed.map(({ key }) => key)).then((values) => {
      for (const [i, { key, rewrite }] of postponed.entries()) this.applyRewrite(key, rewrite, values[i]);
    });
  }

  /** Reads records without waiting for other reads, because it can use the thread that is kept free for the write. */
  fetch(keys: Buffer[]): Promise<FoundRecords> {
    this.isFetching = true;
    return fetchRecords(this.database, keys).finally(() => {
      this.isFetching = false;
    });
  }

  requireFormat(format: number): void {
    this.format = Math.max(this.format, format);
  }

  remove(key: Buffer, removed: Footprint): void {
    this.operations.del(key);
    this.bytes += key.length + FRAMING_BYTES;
    this.totals.removedBytes += key.length + removed.length + FRAMING_BYTES;
    this.count(key, removed, -1);
  }

  /**
   * Writes the batch with its totals, and syncs it. The totals have a new key in each batch. If LevelDB loses a batch in
   * the middle of its log, the totals of the batch before it therefore remain, and the next start finds two.
   */
  write(): Promise<void> {
    this.operations.del(totalsKey(this.totals.batch++));
    return this.writeFirst();
  }

  /** Writes the first batch of a new database, which keeps the number that it was given. */
  writeFirst(): Promise<void> {
    const rewriting = this.finishRewrites();
    if (rewriting !== undefined) return rewriting.then(() => this.writeFirst());
    const { totals } = this;
    this.store(totalsKey(totals.batch), writeTotals(newValue(), totals));
    return this.database.writeBatch(this.operations, true);
  }

  private applyRewrite(key: Buffer, rewrite: Rewrite, stored: Buffer | undefined): void {
    const footprint = stored === undefined ? null : footprintOf(stored);
    const value = rewrite(stored);
    if (value !== null) this.put(key, value, footprint);
    else if (footprint !== null) this.remove(key, footprint);
  }

  private store(key: Buffer, value: ByteWriter): Footprint {
    const checksum = crc32(value.view(), crc32(key));
    this.operations.put(key, value.uint32(checksum).view());
    this.bytes += key.length + value.length + FRAMING_BYTES;
    return { checksum, length: value.length };
  }

  private count(key: Buffer, { checksum, length }: Footprint, sign: 1 | -1): void {
    const { totals } = this;
    totals.records += sign;
    totals.checksum = (totals.checksum + sign * checksum) >>> 0;
    totals.recordBytes += sign * (key.length + length + FRAMING_BYTES);
    this.observer?.(key, checksum, sign);
  }
}
