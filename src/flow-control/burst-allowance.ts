/**
 * Lets a send buffer exceed its limit for a short time. A full buffer alone does not show that a client is slow: the kernel
 * accepts only about 50 KB on a new connection, and Node.js counts a write as buffered until all of it is complete.
 */
import type { Cancel } from '../core/ports.js';
import type { BurstBudget } from './outbound-budget.js';

/** The most that a client may exceed its limit by. */
export const BURST_BYTES = 4 * 1024 * 1024;
/** The time after which an allowance expires, so that it can no longer grow. */
export const BURST_MS = 2000;
/** The time that a client has to return below its limit if no further message arrives. */
export const OVERDUE_MS = 10_000;
/** A client that has missed messages because it is slow gets a new allowance after this long without an overflow. */
export const COOLDOWN_MS = 2000;
/** The time is counted in polls, so that a blocked event loop does not use it up. */
const POLL_MS = 250;
/** Memory is reserved ahead in steps, because the caller writes its queued output before each reservation. */
const STEP_FRACTION = 0.25;
const MAX_STEP_BYTES = 65_536;
/**
 * After an allowance has expired, its reservation shrinks by this fraction of the bytes that the client reads. A client that
 * skips messages can use the rest for new messages, so it still receives replies while it reads a burst.
 */
const RELEASED_FRACTION = 0.5;

interface BurstPolicy {
  /** The time after which the allowance expires. It must be a multiple of `POLL_MS`. */
  readonly durationMs: number;
  /** The allowance grows only while all send buffers together stay below this fraction of the node-wide limit. */
  readonly budgetFraction: number;
}

export const CLOSE_POLICY: BurstPolicy = { durationMs: BURST_MS, budgetFraction: 0.75 };
/**
 * A slow client that skips messages stays connected and keeps its excess. That excess delays newer messages and can fill
 * the node-wide budget, so such a client gets a smaller allowance.
 */
export const DROP_POLICY: BurstPolicy = { durationMs: POLL_MS, budgetFraction: 0.25 };

export class BurstAllowance {
  private readonly stepBytes: number;
  private reservedBytes = 0;
  private lastExcess = 0;
  /** The client has read at least this many bytes during `elapsedMs`. */
  private readBytes = 0;
  private elapsedMs = 0;
  private cancelPoll: Cancel;

  constructor(
    private readonly maxBytes: number,
    private readonly budget: BurstBudget,
    private readonly policy: BurstPolicy,
    /** Called after each interval. It must call `advance` for the polls to continue. */
    private readonly poll: () => void,
  ) {
    this.stepBytes = Math.min(maxBytes * STEP_FRACTION, MAX_STEP_BYTES);
    this.cancelPoll = budget.clock.after(POLL_MS, poll);
  }

  get isExpired(): boolean {
    return this.elapsedMs >= this.policy.durationMs;
  }

  get isOverdue(): boolean {
    return this.elapsedMs >= OVERDUE_MS;
  }

  /** Returns true if the memory for this excess is already reserved. */
  covers(excess: number): boolean {
    return excess <= this.reservedBytes;
  }

  /** Like `covers`, but leaves room for pongs and frame headers, which are buffered without a reservation. */
  coversWithOverhead(excess: number): boolean {
    return this.covers(excess - this.stepBytes);
  }

  /** Returns true if the buffer may grow to `excess` bytes above its limit. */
  reserve(excess: number): boolean {
    if (this.isExpired || excess > BURST_BYTES) return false;
    if (this.covers(excess)) return true;
    const bytes = Math.min(excess + this.stepBytes, BURST_BYTES);
    if (!this.budget.reserveForBurst(bytes - this.reservedBytes, this.policy.budgetFraction)) return false;
    this.reservedBytes = bytes;
    return true;
  }

  /** Records the buffer's current size, relative to its limit. */
  observe(excess: number): void {
    const drainedBytes = this.lastExcess - excess;
    this.lastExcess = excess;
    if (drainedBytes <= 0) return;
    this.readBytes += drainedBytes;
    if (this.isExpired) this.reservedBytes = Math.max(0, this.reservedBytes - drainedBytes * RELEASED_FRACTION);
    else this.reservedBytes = Math.min(this.reservedBytes, Math.max(0, excess) + this.stepBytes);
  }

  /** Counts one poll. Consecutive bursts can keep a fast client above its limit, so it gets more time if it keeps up. */
  advance(): void {
    this.cancelPoll = this.budget.clock.after(POLL_MS, this.poll);
    this.elapsedMs += POLL_MS;
    if (this.elapsedMs !== this.policy.durationMs || this.readBytes < this.maxBytes + this.lastExcess) return;
    this.elapsedMs = 0;
    this.readBytes = 0;
  }

  end(): void {
    this.cancelPoll();
  }
}
