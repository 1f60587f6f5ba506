/**
 * The node-wide memory limit for send buffers. Each client has its own limit, but many slow clients together could
 * exhaust memory. At the limit, the clients with the largest buffers are disconnected.
 *
 * The total is recomputed only when enough bytes have been written that it could exceed the limit.
 */
import type { Clock } from '../core/ports.js';

export interface BufferedConnection {
  /** Buffered bytes that closing this connection would free. */
  readonly socketBufferedBytes: number;
  /** Closes the connection without a close handshake and frees its send buffer. */
  evict(): void;
}

/**
 * Clients are disconnected until the total falls to this fraction of the limit, which avoids constant recomputation.
 */
const LOW_WATER_FRACTION = 0.75;
/** Fraction of the limit that closing connections may use. */
const CLOSING_FRACTION = 0.25;
/** How long a closed socket can retain unsent data. uWebSockets.js discards it after 16 to 20 s. */
const CLOSING_TIMEOUT_MS = 20_000;

/** The part of the budget that listeners outside the gateway use. */
export type SharedBudget = Pick<OutboundBudget, 'track' | 'recordWrite'>;

export class OutboundBudget {
  /** Bytes that can be written before the total must be recomputed. */
  private headroom: number;
  /** Bytes reserved by closing connections. */
  private closingBytes = 0;
  private readonly sources: (() => Iterable<BufferedConnection>)[] = [];

  constructor(
    private readonly maxBytes: number,
    private readonly clock: Clock,
  ) {
    this.headroom = maxBytes;
  }

  /** Adds the connections of one listener to the budget. `connections` is called whenever the total is recomputed. */
  track(connections: () => Iterable<BufferedConnection>): void {
    this.sources.push(connections);
  }

  /** Records bytes that were written to sockets and may still be buffered. */
  recordWrite(bytes: number): void {
    this.headroom -= bytes;
    if (this.headroom < 0) this.enforce();
  }

  /**
   * Reserves `bytes` so that a closing connection can flush its send buffer and deliver the close reason. Returns false
   * if closing connections would exceed their share of the limit.
   */
  reserveForClose(bytes: number): boolean {
    if (this.closingBytes + bytes > this.maxBytes * CLOSING_FRACTION) return false;
    this.closingBytes += bytes;
    this.clock.after(CLOSING_TIMEOUT_MS, () => {
      this.closingBytes -= bytes;
    });
    return true;
  }

  private enforce(): void {
    const buffers = this.sources
      .flatMap((source) => [...source()])
      .map((client) => ({ client, bytes: client.socketBufferedBytes }));
    let sum = buffers.reduce((total, { bytes }) => total + bytes, this.closingBytes);
    if (sum > this.maxBytes) {
      buffers.sort((a, b) => b.bytes - a.bytes);
      for (const { client, bytes } of buffers) {
        if (sum <= this.maxBytes * LOW_WATER_FRACTION || bytes === 0) break;
        client.evict();
        sum -= bytes;
      }
    }
    this.headroom = this.maxBytes - sum;
  }
}
