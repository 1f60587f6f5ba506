/**
 * The node-wide memory limit for partial requests and unprocessed messages. Each request has its own limit, but many
 * stalled clients together could exhaust memory. At the limit, the oldest requests are rejected first, so clients that
 * finish quickly are not affected.
 */
import { recordDrop } from '../core/monitoring/drop-reasons.js';
import type { Log, Meter } from '../core/ports.js';
import { LinkedMap } from '../core/util/linked-map.js';

export interface InboundSource {
  readonly remoteAddress?: string;
  /** Rejects the partial request and frees its memory. The argument is the error message for the client. */
  rejectPartial(reason: string): void;
}

/** Approximate memory overhead of each buffered chunk, which dominates when chunks are small. */
export const CHUNK_OVERHEAD_BYTES = 128;
/** Smaller requests are not tracked, because the connection itself uses about this much memory. */
const MIN_TRACKED_BYTES = 4096;
const GROWTH_BYTES = 256 * 1024;

export class InboundBudget {
  /** Buffered bytes per sender, oldest request first. */
  private readonly senders = new LinkedMap<InboundSource, { bytes: number }>();
  private totalBytes = 0;
  /** A lower limit that applies while the container is nearly full. */
  private reducedBytes = Number.POSITIVE_INFINITY;
  private grownBytes = 0;
  /** Called after every `GROWTH_BYTES` of buffered input. */
  onGrowth = (): void => {};

  constructor(
    readonly maxBytes = Number.POSITIVE_INFINITY,
    private readonly reporter?: { readonly log: Log; readonly meter: Pick<Meter, 'count'> },
  ) {}

  /** Records the size of the sender's partial request. Pass 0 when the request is complete. */
  update(sender: InboundSource, bytes: number): void {
    if (bytes < MIN_TRACKED_BYTES && this.senders.size === 0) return;
    const request = this.senders.get(sender);
    const before = request?.bytes ?? 0;
    const now = bytes < MIN_TRACKED_BYTES ? 0 : bytes;
    if (now === before) return;
    if (now === 0) this.senders.delete(sender);
    // A smaller size means that a new request has started.
    else if (request === undefined || now < before) this.senders.set(sender, { bytes: now });
    else request.bytes = now;
    this.totalBytes += now - before;
    if (now < before) return;
    this.evictOldest();
    this.grownBytes += now - before;
    if (this.grownBytes < GROWTH_BYTES) return;
    this.grownBytes = 0;
    this.onGrowth();
  }

  /** Sets a temporary limit, which takes effect when more input is buffered. Infinity removes it. */
  shrinkTo(bytes: number): void {
    this.reducedBytes = bytes;
  }

  /**
   * The temporary limit spares a single request, which could otherwise never succeed, and a burst in which many clients
   * each send a small message.
   */
  private get isOverLimit(): boolean {
    const { size } = this.senders;
    return (
      this.totalBytes > this.maxBytes || (size > 1 && this.totalBytes > this.reducedBytes + size * MIN_TRACKED_BYTES)
    );
  }

  /** Releases the bytes of a closed connection. */
  forget(sender: unknown): void {
    this.update(sender as InboundSource, 0);
  }

  private evictOldest(): void {
    while (this.isOverLimit) {
      const { key: sender, value } = this.senders.oldest!;
      const { bytes } = value;
      const limit = this.totalBytes > this.maxBytes ? `${this.maxBytes} bytes (maxBufferedBytes)` : 'its free memory';
      this.senders.delete(sender);
      this.totalBytes -= bytes;
      if (this.reporter) recordDrop(this.reporter, 'unfinished', { address: sender.remoteAddress, bytes });
      sender.rejectPartial(`unfinished requests on this node exceed ${limit}, and this request is the oldest`);
    }
  }
}
