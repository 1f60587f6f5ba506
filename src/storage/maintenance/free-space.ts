/** Tracks the free space of a data directory's file system, so that publishes are refused before a write fails. */
import type { Log } from '../../core/ports.js';
import { orIfFailed } from '../files/errors.js';
import { freeBytesIn } from '../files/files.js';

/** The disk is no longer nearly full once it has this multiple of its reserve free. */
const RESUME_FACTOR = 1.25;
/** The part of the reserve for the writes that are on their way when the disk becomes nearly full. */
const IN_FLIGHT_BYTES = 8_388_608;
/** Each byte is written to LevelDB's log, and later to a table while the log still exists. */
const WRITE_FACTOR = 2;

export class FreeSpace {
  /** The last measurement, less an estimate for the writes since then. */
  bytes = Number.POSITIVE_INFINITY;
  isNearlyFull = false;
  /** The estimated space for all writes so far, and for those that had finished when the last measurement began. */
  private used = 0;
  private usedWhenMeasured = 0;
  /** The estimated space for the write in progress, which a measurement may not include yet. */
  private unwritten = 0;
  private measuring: Promise<void> | null = null;

  constructor(
    private readonly directory: string,
    private readonly minFreeBytes: number,
    private readonly log: Log,
    /** Returns the space that a compaction or a restart may need. */
    private readonly workingBytes: () => number = () => 0,
  ) {}

  /** True if the disk is nearly full, or soon will be. */
  get isLow(): boolean {
    return this.bytes < 2 * this.reservedBytes;
  }

  /** The space that must stay free. It exceeds `minFreeBytes` if that setting leaves too little room to work. */
  private get reservedBytes(): number {
    return Math.max(this.minFreeBytes, this.workingBytes() + IN_FLIGHT_BYTES);
  }

  /** Accounts for a write that is about to begin. Fast writes could fill the disk between two periodic measurements. */
  reserve(bytes: number): void {
    this.unwritten = WRITE_FACTOR * bytes;
    this.used += this.unwritten;
    this.update(this.bytes - this.unwritten);
    if (this.used - this.usedWhenMeasured > this.minFreeBytes / 4) void this.measure();
  }

  noteWritten(): void {
    this.unwritten = 0;
  }

  measure(): Promise<void> {
    if (this.measuring !== null) return this.measuring;
    this.usedWhenMeasured = this.used - this.unwritten;
    // After an error, the estimate remains in effect. If the disk has failed, the next write reports it.
    this.measuring = orIfFailed(freeBytesIn(this.directory), null)
      .then((freeBytes) => {
        if (freeBytes !== null) this.update(freeBytes - (this.used - this.usedWhenMeasured));
      })
      .finally(() => {
        this.measuring = null;
      });
    return this.measuring;
  }

  private update(bytes: number): void {
    const { directory, minFreeBytes, reservedBytes } = this;
    this.bytes = Math.max(0, bytes);
    const isNearlyFull = bytes < reservedBytes * (this.isNearlyFull ? RESUME_FACTOR : 1);
    if (isNearlyFull === this.isNearlyFull) return;
    this.isNearlyFull = isNearlyFull;
    const fields = { directory, freeBytes: this.bytes, minFreeBytes, reservedBytes };
    if (isNearlyFull)
      this.log.error(
        'the disk has less free space than storage.minFreeBytes or than a compaction or a restart needs, so durable publishes are refused; free some space or enlarge the disk',
        { event: 'storage_full', ...fields },
      );
    else this.log.info('the disk has enough free space again', { event: 'storage_freed', ...fields });
  }
}
