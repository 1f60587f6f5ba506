/**
 * The outbound side of one client, for every protocol. A transport extends this class and supplies the buffer size and two ways to
 * close. The class decides when the client is too slow and records that drop once.
 *
 * Transports extend the class instead of holding an instance, because a node may have 100,000 idle connections.
 */

import type { SendOutcome } from '../core/clients/connection.js';
import type { BufferedConnection } from './outbound-budget.js';
import { WriteGrace } from './write-grace.js';

/** The send buffer limit of a listener's clients. */
export interface SendLimit {
  readonly maxBytes: number;
  /** The drop reason for a client that is disconnected at the limit. */
  readonly reason: 'slow_consumer' | 'slow_back_end';
  /** If true, messages over the limit are skipped and the client stays connected. */
  readonly skip?: boolean;
}

/** Returns the limit for API clients, which are always disconnected when they are too slow. */
export function apiSendLimit({ maxBackpressureBytes }: { readonly maxBackpressureBytes: number }): SendLimit {
  return { maxBytes: maxBackpressureBytes, reason: 'slow_back_end' };
}

export abstract class ClientOutput implements BufferedConnection {
  /** True once the client has been disconnected for exceeding its own send buffer limit or the node-wide limit. */
  protected isSlow = false;
  /**
   * Replayed bytes that may still be buffered. They are added to the limit, because otherwise a slow client could never
   * catch up with history.
   */
  private replayCredit = 0;
  /** Set when a transport that completes writes later reaches the limit, until half of its buffer is free again. */
  private grace: WriteGrace | null = null;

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

  /** True if written bytes count as buffered until a later tick, even if the kernel has accepted them (write-grace.ts). */
  protected get completesWritesLater(): boolean {
    return false;
  }

  /** A transport overrides this to leave out queued messages whose memory is shared with other clients. */
  get socketBufferedBytes(): number {
    return this.bufferedBytes;
  }

  get dropsMessages(): boolean {
    return this.limit.skip === true;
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
   * Returns true if `bytes` more fit in the send buffer. If necessary, it first writes the output of this tick, which the
   * client has had no chance to read.
   */
  protected makeRoom(bytes: number): boolean {
    if (this.excessWith(bytes) <= 0) return true;
    this.flushEarly();
    // The write may have exceeded the node-wide limit, and so have evicted this client.
    if (this.isSlow) return false;
    const excess = this.excessWith(bytes);
    if (excess <= 0) return true;
    if (!this.completesWritesLater) return false;
    this.grace ??= new WriteGrace(this);
    return this.grace.allows(excess);
  }

  /**
   * Returns the amount by which `bytes` more would exceed the limit. An empty buffer accepts any message, so a message larger
   * than the limit can still be delivered.
   */
  private excessWith(bytes: number): number {
    const buffered = this.bufferedBytes;
    if (this.replayCredit > buffered) this.replayCredit = buffered;
    if (this.grace !== null && buffered + bytes <= this.limit.maxBytes / 2) this.grace = null;
    if (buffered > 0) return buffered + bytes - this.limit.maxBytes - this.replayCredit;
    this.grace = null;
    return 0;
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
