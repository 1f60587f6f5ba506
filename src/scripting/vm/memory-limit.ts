/**
 * Keeps a VM usable near its memory limit: schedules full garbage collections, and makes room for a new script version
 * while the previous one still holds its data.
 */
import type { Wasm } from './wasm.js';

/** The VM counts as nearly full above this fraction of its memory limit. */
const NEARLY_FULL = 7 / 8;
/**
 * The minimum garbage between two collections, as a fraction of the memory limit. Without it, a VM just below `NEARLY_FULL`
 * would be collected after every few callbacks. It is small, because long string buffers need the remaining memory.
 */
const MIN_GARBAGE = 1 / 64;
const MAX_SKIPPED_CHECKS = 256;
const MAX_SKIPPED_FAILURES = 16;
/** Memory that a reload leaves free for callbacks, as a fraction of the limit. */
const RESERVE = 1 / 8;

export class MemoryLimit {
  /** Number of allocations that have failed, including those that Lua retried after an emergency collection. */
  refusals = 0;
  /** The value of `refusals` at the last check between callbacks. */
  private handledRefusals = 0;
  /** Bytes that survived the last full collection. */
  private liveBytes = 0;
  /** Bytes by which a reload has raised the limit. */
  private extraBytes = 0;
  private isLoading = false;
  private collectAbove = 0;
  /** Above this size, a collection is due after `checksToSkip` checks. */
  private dueAbove = 0;
  /** Number of checks skipped since the last collection while the VM is nearly full. */
  private skippedChecks = 0;
  /** Number of checks to skip before the next collection. It doubles while the VM stays nearly full. */
  private checksToSkip = 1;
  /** Number of failed callbacks that may go without a collection, because the last one freed almost nothing. */
  private failuresToSkip = 0;

  constructor(
    private readonly wasm: Wasm,
    /** The value of `lua.memoryLimitMb`, in bytes. */
    readonly limitBytes: number,
    private readonly runCollector: () => void,
  ) {
    this.setThresholds();
  }

  /** True if an allocation has failed since the last check between callbacks. */
  get isExhausted(): boolean {
    return this.refusals > this.handledRefusals;
  }

  /** Bytes that survived the last full collection, or the current usage if that is lower. */
  get retainedBytes(): number {
    return Math.min(this.liveBytes, this.wasm.used());
  }

  /**
   * Runs a full garbage collection if memory is exhausted or running low. Lua does not know the limit, and its
   * emergency collection does not cover thread stacks or long string buffers. Without this, a VM full of garbage would
   * fail every callback. If the VM stays nearly full, collections back off exponentially.
   */
  collectIfNeeded(): void {
    if (this.isExhausted) return this.collectAfterFailure();
    if (this.wasm.used() <= this.collectAbove && !this.isDue()) return;
    const checksToSkip = Math.min(this.checksToSkip * 2, MAX_SKIPPED_CHECKS);
    this.collect();
    if (this.liveBytes > this.currentLimitBytes * NEARLY_FULL) this.checksToSkip = checksToSkip;
  }

  /** Runs a full garbage collection. No callback may be running. */
  collect(): void {
    this.wasm.withSpare(this.runCollector);
    this.liveBytes = this.wasm.used();
    this.handledRefusals = this.refusals;
    this.failuresToSkip = 0;
    if (!this.isLoading) this.lowerLimit();
    this.setThresholds();
  }

  /**
   * Runs `replace`, which loads a script version and returns true if that version has taken over. The data that is
   * already in the VM does not count toward the limit meanwhile, so the VM can hold up to twice the limit.
   *
   * A failed load restores the limit. After a successful one, suspended callbacks can keep the previous version's data
   * alive, so each collection lowers the limit only as far as it leaves `RESERVE` free.
   */
  withRoomForReload(replace: () => boolean): void {
    // This also keeps Lua from collecting the previous version's data within the CPU limit of the new top level.
    this.collect();
    const previousExtraBytes = this.extraBytes;
    let isReplaced = false;
    this.isLoading = true;
    this.setExtra(Math.min(this.liveBytes, this.limitBytes));
    try {
      isReplaced = replace();
    } finally {
      this.collect();
      this.isLoading = false;
      if (isReplaced) this.lowerLimit();
      else this.setExtra(previousExtraBytes);
      this.setThresholds();
    }
  }

  private get currentLimitBytes(): number {
    return this.limitBytes + this.extraBytes;
  }

  private lowerLimit(): void {
    const neededBytes = this.liveBytes + this.limitBytes * RESERVE - this.limitBytes;
    this.setExtra(Math.min(this.extraBytes, Math.max(0, neededBytes)));
  }

  private setExtra(bytes: number): void {
    this.extraBytes = bytes;
    this.wasm.setLimit(this.currentLimitBytes);
  }

  /**
   * Frees what a failed callback has left behind. A collection of a full VM is slow, so it is skipped if it would only
   * repeat Lua's emergency collection. Lua retries an allocation after that collection, which makes two refusals.
   */
  private collectAfterFailure(): void {
    const usedBytes = this.wasm.used();
    const minGarbageBytes = this.limitBytes * MIN_GARBAGE;
    const hasLuaCollected = this.refusals - this.handledRefusals >= 2;
    if (hasLuaCollected && this.failuresToSkip > 0 && Math.abs(usedBytes - this.liveBytes) < minGarbageBytes) {
      this.failuresToSkip--;
      this.handledRefusals = this.refusals;
      // A script often frees memory after a failed allocation, so the failure still restarts the backoff.
      this.setThresholds();
      return;
    }
    this.collect();
    if (usedBytes - this.liveBytes < minGarbageBytes) this.failuresToSkip = MAX_SKIPPED_FAILURES;
  }

  private setThresholds(): void {
    const { liveBytes, currentLimitBytes } = this;
    const nearlyFullBytes = currentLimitBytes * NEARLY_FULL;
    // Set the threshold halfway to the limit, so that a VM with much live data is not collected constantly.
    this.collectAbove = (liveBytes + currentLimitBytes) / 2;
    this.dueAbove =
      liveBytes > nearlyFullBytes
        ? nearlyFullBytes
        : Math.max(nearlyFullBytes, liveBytes + currentLimitBytes * MIN_GARBAGE);
    this.skippedChecks = 0;
    this.checksToSkip = 1;
  }

  private isDue(): boolean {
    return this.wasm.used() > this.dueAbove && ++this.skippedChecks > this.checksToSkip;
  }
}
