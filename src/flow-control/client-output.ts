/**
 * The outbound side of one client, for every protocol. A transport extends this class and supplies the buffer size and two ways to
 * close. The class decides when the client is too slow and records that drop once.
 *
 * Transports extend the class instead of holding an instance, because a node may have 100,000 idle connections.
 */

import type { SendOutcome } from '../core/clients/connection.js';
import { BurstAllowance, CLOSE_POLICY, COOLDOWN_MS, DROP_POLICY } from './burst-allowance.js';
import type { BufferedConnection, BurstBudget } from './outbound-budget.js';

/** The send buffer limit of a listener's clients. */
export interface SendLimit {
  readonly maxBytes: number;
  /** The drop reason for a client that is disconnected at the limit. */
  readonly reason: 'slow_consumer' | 'slow_back_end';
  /** If true, messages over the limit are skipped and the client stays connected. */
  readonly skip?: boolean;
  readonly budget: BurstBudget;
}

/** Returns the limit for API clients, which are always disconnected when they are too slow. */
export function apiSendLimit(
  { maxBackpressureBytes }: { readonly maxBackpressureBytes: number },
  budget: BurstBudget,
): SendLimit {
  return { maxBytes: maxBackpressureBytes, reason: 'slow_back_end', budget };
}

export abstract class ClientOutput implements BufferedConnection {
  /** True once the client has been disconnected for exceeding its own send buffer limit or the node-wide limit. */
  protected isSlow = false;
  /**
   * Replayed bytes that may still be buffered. They are added to the limit, because otherwise a slow client could never
   * catch up with history.
   */
  private replayCredit = 0;
  /** Set while the buffer is above its limit. An expired allowance remains until half of the buffer is free. */
  private allowance: BurstAllowance | null = null;
  private cooldownEndsAt: number | null = null;

  constructor(private readonly limit: SendLimit) {}

  /**
   * Bytes accepted for the client that have not been written to the kernel yet. It must be 0 after a disconnect, which
   * ends the polls of the send buffer.
   */
  abstract readonly bufferedBytes: number;
  /** Counts and logs a drop, with the fields that identify the client. */
  abstract recordDrop(reason: string): void;
  /** Closes the connection of a slow client. This runs during a delivery, so it must not unsubscribe synchronously. */
  protected abstract disconnectSlow(): void;
  /** Frees the send buffer and closes without a close handshake. This may also run during a delivery. */
  protected abstract abort(): void;

  /** A transport overrides this to write the output that it has queued until the end of the tick. */
  protected flushEarly(): void {}

  /** A transport overrides this to leave out queued messages whose memory is shared with other clients. */
  get socketBufferedBytes(): number {
    return this.bufferedBytes;
  }

  get dropsMessages(): boolean {
    return this.limit.skip === true;
  }

  /** The buffer size above which the client needs a burst allowance. */
  private get limitWithCredit(): number {
    return this.limit.maxBytes + this.replayCredit;
  }

  /**
   * True if the buffer is above its limit. A client that skips messages is exempt until its allowance expires, because a
   * burst alone must not disconnect it.
   */
  get isEvictedFirst(): boolean {
    if (this.allowance === null || this.bufferedBytes <= this.limitWithCredit) return false;
    return !this.dropsMessages || this.allowance.isExpired;
  }

  /** True if the bytes above the limit were admitted in a burst, even if the allowance has since expired. */
  protected get isExcessReserved(): boolean {
    const excess = this.excessWith(0);
    return this.allowance?.coversWithOverhead(excess) === true;
  }

  /** Returns false while history replay should wait for the client to read. */
  hasRoom(maxBytes = Number.POSITIVE_INFINITY): boolean {
    return this.bufferedBytes <= Math.min(maxBytes, this.limit.maxBytes);
  }

  /**
   * Returns `sent` if the caller may buffer `bytes` more, and otherwise applies the slow-consumer policy. The WebSocket and gRPC APIs
   * pass 0, because they check before they encode; their buffers can therefore exceed the limit by one message.
   */
  protected admit(bytes: number): SendOutcome {
    if (this.makeRoom(bytes)) return 'sent';
    if (this.limit.skip && !this.isSlow) {
      this.recordDrop('slow_consumer_skipped');
      return 'dropped';
    }
    this.closeSlow();
    return 'slow_consumer';
  }

  /**
   * Returns true if `bytes` more fit in the send buffer or its burst allowance. If necessary, it first writes the output of
   * this tick, which the client has had no chance to read.
   */
  protected makeRoom(bytes: number): boolean {
    const excess = this.excessWith(bytes);
    if (excess <= 0) return true;
    const isReserved = this.allowance?.isExpired === false && this.allowance.covers(excess);
    // A write or a reservation can enforce the node-wide limit, and so evict this client.
    return (isReserved || this.flushAndReserve(bytes)) && !this.isSlow;
  }

  private flushAndReserve(bytes: number): boolean {
    this.flushEarly();
    if (this.isSlow) return false;
    const excess = this.excessWith(bytes);
    if (excess <= 0) return true;
    if (bytes > 0 && this.isKnownSlow) {
      // The remaining reservation applies only while the buffer is already above its limit. Otherwise, a client that has
      // caught up could exceed the limit again.
      const isReadingBurst = this.dropsMessages && excess > bytes;
      if (isReadingBurst && this.allowance?.covers(excess)) return true;
      this.cooldownEndsAt = this.limit.budget.clock.now() + COOLDOWN_MS;
      return false;
    }
    const policy = this.dropsMessages ? DROP_POLICY : CLOSE_POLICY;
    this.allowance ??= new BurstAllowance(this.limit.maxBytes, this.limit.budget, policy, () => this.pollAllowance());
    return this.allowance.reserve(excess);
  }

  /**
   * True if the allowance has expired or the cooldown is running. The cooldown is needed because the kernel accepts data
   * in large steps, so even a slow client's buffer is sometimes empty.
   */
  private get isKnownSlow(): boolean {
    if (this.allowance?.isExpired) return true;
    return this.cooldownEndsAt !== null && this.limit.budget.clock.now() < this.cooldownEndsAt;
  }

  /** Closes a stalled client even if no further message follows the burst. */
  private pollAllowance(): void {
    const excess = this.excessWith(0);
    if (this.allowance === null || this.isSlow) return;
    this.allowance.advance();
    if (excess > 0 && this.allowance.isOverdue && !this.dropsMessages) this.closeSlow();
  }

  /** Ends the allowance if the client has caught up enough to accept `bytes` more. */
  private updateAllowance(buffered: number, bytes: number): void {
    const allowance = this.allowance!;
    const excess = buffered - this.limitWithCredit;
    const neededRoom = allowance.isExpired ? this.limit.maxBytes / 2 : bytes;
    if (buffered > 0 && excess + neededRoom > 0) return allowance.observe(excess);
    allowance.end();
    this.allowance = null;
  }

  /**
   * Returns the amount by which `bytes` more would exceed the limit. An empty buffer accepts any message, so a message larger
   * than the limit can still be delivered. The measurement also updates the replay credit and the allowance.
   */
  private excessWith(bytes: number): number {
    const buffered = this.bufferedBytes;
    if (this.replayCredit > buffered) this.replayCredit = buffered;
    if (this.allowance !== null) this.updateAllowance(buffered, bytes);
    return buffered > 0 ? buffered + bytes - this.limitWithCredit : 0;
  }

  /** Accounts for replayed bytes, which are buffered without a call to `admit`. */
  protected addReplayCredit(bytes: number): void {
    this.replayCredit += bytes;
  }

  protected closeSlow(): void {
    if (this.markSlow()) this.disconnectSlow();
  }

  /** Records the drop without closing the connection. Returns false if a drop was already recorded. */
  markSlow(reason: string = this.limit.reason): boolean {
    if (this.isSlow) return false;
    this.isSlow = true;
    this.recordDrop(reason);
    return true;
  }

  evict(): void {
    this.markSlow('waiting_bytes');
    this.abort();
  }
}
