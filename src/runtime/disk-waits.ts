/**
 * Measures how long the event loop waits for the disk. LevelDB maps its tables into memory, so a synchronous read of data
 * outside the page cache blocks in a major page fault. Reads move to the thread pool while that happens often.
 */

/** A read of cached data takes microseconds. */
const MIN_WAIT_MS = 0.2;
/** The disk is slow once the waits exceed this share of the time by `TOLERATED_MS`. */
const TOLERATED_SHARE = 0.05;
const TOLERATED_MS = 10;
/** The disk then counts as slow until no read has needed it for this long. */
const HOLD_MS = 5000;

export const majorPageFaults = (): number => process.resourceUsage().majorPageFault;

export class DiskWaits {
  /** The time that synchronous reads have waited since the process started. */
  totalMs = 0;
  /** The waiting time above the tolerated share, as of `waitedAt`. */
  private excessMs = 0;
  private waitedAt = 0;
  private slowUntil = 0;
  private faults: number;

  constructor(
    private readonly now = (): number => performance.now(),
    private readonly countFaults = majorPageFaults,
  ) {
    this.faults = countFaults();
  }

  isSlow(): boolean {
    return this.now() < this.slowUntil;
  }

  /** Records a synchronous read. A long one without a page fault has waited for the CPU, and does not count. */
  noteBlockingRead(ms: number): void {
    if (ms < MIN_WAIT_MS || !this.hasNewFaults()) return;
    const now = this.now();
    const excessMs = ms + Math.max(0, this.excessMs - TOLERATED_SHARE * (now - this.waitedAt));
    if (excessMs > TOLERATED_MS) this.slowUntil = now + HOLD_MS;
    this.excessMs = Math.min(excessMs, TOLERATED_MS);
    this.waitedAt = now;
    this.totalMs += ms;
  }

  /** Records a read in the thread pool. */
  noteBackgroundRead(): void {
    if (this.hasNewFaults() && this.isSlow()) this.slowUntil = this.now() + HOLD_MS;
  }

  private hasNewFaults(): boolean {
    const before = this.faults;
    this.faults = this.countFaults();
    return this.faults > before;
  }
}

/** The nodes of one process share its event loop, and therefore this measurement. */
export const diskWaits = new DiskWaits();
