/** Tracks the free space of a data directory's file system, so that publishes are refused before a write fails. */
import { statfs } from 'node:fs/promises';
import type { Log } from '../core/ports.js';

/** The disk is no longer nearly full once it has this multiple of `minFreeBytes` free. */
const RESUME_FACTOR = 1.25;
/** Each byte is written to LevelDB's log, and later to a table while the log still exists. */
const WRITE_FACTOR = 2;

export class FreeSpace {
  /** The last measurement, less an estimate for the writes since then. */
  bytes = Number.POSITIVE_INFINITY;
  isNearlyFull = false;
  /** The estimated space for all writes so far, and its value when the last measurement began. */
  private used = 0;
  private usedWhenMeasured = 0;
  private measuring: Promise<void> | null = null;

  constructor(
    private readonly directory: string,
    private readonly minFreeBytes: number,
    private readonly log: Log,
  ) {}

  /** Accounts for a write that is about to begin. Fast writes could fill the disk between two periodic measurements. */
  reserve(bytes: number): void {
    this.used += WRITE_FACTOR * bytes;
    this.update(this.bytes - WRITE_FACTOR * bytes);
    if (this.used - this.usedWhenMeasured > this.minFreeBytes / 4) void this.measure();
  }

  measure(): Promise<void> {
    if (this.measuring !== null) return this.measuring;
    this.usedWhenMeasured = this.used;
    this.measuring = statfs(this.directory)
      .then(({ bavail, bsize, blocks }) => {
        // Some network file systems do not report their size.
        if (blocks > 0) this.update(bavail * bsize - (this.used - this.usedWhenMeasured));
      })
      // The estimate remains in effect. If the disk has failed, the next write reports it.
      .catch(() => undefined)
      .finally(() => {
        this.measuring = null;
      });
    return this.measuring;
  }

  private update(bytes: number): void {
    const { directory, minFreeBytes } = this;
    this.bytes = Math.max(0, bytes);
    const isNearlyFull = bytes < minFreeBytes * (this.isNearlyFull ? RESUME_FACTOR : 1);
    if (isNearlyFull === this.isNearlyFull) return;
    this.isNearlyFull = isNearlyFull;
    const fields = { directory, freeBytes: this.bytes, minFreeBytes };
    if (isNearlyFull)
      this.log.error(
        'the disk has less free space than storage.minFreeBytes, so durable publishes are refused; free some space or enlarge the disk',
        { event: 'storage_full', ...fields },
      );
    else this.log.info('the disk has enough free space again', { event: 'storage_freed', ...fields });
  }
}
