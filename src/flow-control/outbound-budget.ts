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
  /** Further memory that other connections may hold too. Each buffer counts once, divided among its holders. */
  readonly sharedBuffers?: readonly Uint8Array[];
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

const NONE: readonly Uint8Array[] = [];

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
    const holders = new Map<Uint8Array, number>();
    const clients = this.sources
      .flatMap((source) => [...source()])
      .map((client) => ({ client, own: client.socketBufferedBytes, shared: client.sharedBuffers ?? NONE, share: 0 }));
    let sum = this.closingBytes;
    for (const { own, shared } of clients) {
      sum += own;
      for (const buffer of shared) holders.set(buffer, (holders.get(buffer) ?? 0) + 1);
    }
    for (const { length } of holders.keys()) sum += length;
    if (sum > this.maxBytes) {
      for (const one of clients)
        one.share = one.shared.reduce((share, buffer) => share + buffer.length / holders.get(buffer)!, one.own);
      for (const { client, own, shared, share } of clients.sort((a, b) => b.share - a.share)) {
        if (sum <= this.maxBytes * LOW_WATER_FRACTION || share === 0) break;
        client.evict();
        sum -= own;
        for (const buffer of shared) {
          const remaining = holders.get(buffer)! - 1;
          holders.set(buffer, remaining);
          if (remaining === 0) sum -= buffer.length;
        }
      }
    }
    this.headroom = this.maxBytes - sum;
  }
}
