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
  /** True if the connection is above its own limit. At the node-wide limit, such connections are closed first. */
  readonly isEvictedFirst?: boolean;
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
/** The minimum time between two searches for backlogs, and the time that each connection adds to it. */
const SEARCH_INTERVAL_MS = 100;
const SEARCH_MS_PER_CONNECTION = 0.01;
/**
 * Reading the kernel's buffers delays the next search by a multiple of its duration. The number of clients does not predict
 * that duration, because the kernel also lists recently closed sockets and those of other processes.
 */
const KERNEL_PAUSE_FACTOR = 3;
const MAX_KERNEL_PAUSE_MS = 2000;
/**
 * A buffer that keeps its size counts as not draining only after this long. The client may well be reading, because a
 * Node.js socket reports no progress until a write is complete, and the kernel accepts data in large steps.
 */
const UNCHANGED_MS = 2000;
const GROWTH_BYTES = 256 * 1024;
/** Before a burst is refused, the total is recomputed if it is this old or has grown by this fraction of the limit. */
const STALE_MS = 100;
const STALE_FRACTION = 1 / 16;

const NONE: readonly Uint8Array[] = [];

/** The bytes that the kernel holds for each client that has stopped receiving. */
export type KernelBacklogs = ReadonlyMap<BufferedConnection, number>;

interface Buffered {
  readonly client: BufferedConnection;
  readonly isEvictedFirst: boolean;
  readonly own: number;
  readonly shared: readonly Uint8Array[];
}

interface Backlog {
  /** The client's unsent output. Shared buffers count in full, so this does not change when another holder has finished. */
  readonly bytes: number;
  /** The memory that the backlog uses, with each shared buffer divided among its holders. */
  readonly share: number;
  /** The part of `bytes` that is not in the kernel. */
  readonly processBytes: number;
  /** The time from which the buffer counts as not draining. */
  readonly stuckAt: number;
}

/** Returns the connections that buffer anything, and the number of holders of each shared buffer. */
function measure(
  clients: readonly BufferedConnection[],
  kernel: KernelBacklogs | null = null,
): { buffers: Buffered[]; holders: Map<Uint8Array, number> } {
  const buffers: Buffered[] = [];
  const holders = new Map<Uint8Array, number>();
  for (const client of clients) {
    const { socketBufferedBytes, sharedBuffers: shared = NONE, isEvictedFirst = false } = client;
    const own = socketBufferedBytes + (kernel?.get(client) ?? 0);
    if (own > 0 || shared.length > 0) buffers.push({ client, isEvictedFirst, own, shared });
    for (const buffer of shared) holders.set(buffer, (holders.get(buffer) ?? 0) + 1);
  }
  return { buffers, holders };
}

const shareOf = ({ own, shared }: Buffered, holders: ReadonlyMap<Uint8Array, number>): number =>
  shared.reduce((share, buffer) => share + buffer.length / holders.get(buffer)!, own);

export type BurstBudget = Pick<OutboundBudget, 'clock' | 'reserveForBurst'>;

/** The part of the budget that listeners outside the gateway use. */
export type SharedBudget = Pick<OutboundBudget, 'track' | 'recordWrite'> & BurstBudget;

export class OutboundBudget {
  /** The last computed total plus the bytes written since. */
  private estimatedBytes = 0;
  private measuredBytes = 0;
  private measuredAt = Number.NEGATIVE_INFINITY;
  /** Bytes reserved for bursts in this tick, which the total includes only once they are written. */
  private burstBytes = 0;
  /** Bytes reserved by closing connections. */
  private closingBytes = 0;
  private readonly sources: (() => Iterable<BufferedConnection>)[] = [];
  /** A lower limit that applies while the container is nearly full. */
  private reducedBytes = Number.POSITIVE_INFINITY;
  /** The buffers that the last search found. */
  private backlogs = new Map<BufferedConnection, Backlog>();
  private nextSearchAt = 0;
  private grownBytes = 0;
  /** Called after every `GROWTH_BYTES` of output that may be buffered. */
  onGrowth = (): void => {};
  /**
   * Returns null unless the kernel's buffers use more than `limitBytes` of the container. They count toward a temporary limit,
   * because they can fill the container before this process buffers anything. A close may not free them, but ends their growth.
   */
  kernelBacklogs = (_limitBytes: number): KernelBacklogs | null => null;

  constructor(
    private readonly maxBytes: number,
    readonly clock: Clock,
  ) {}

  /** Adds the connections of one listener to the budget. `connections` is called whenever the total is recomputed. */
  track(connections: () => Iterable<BufferedConnection>): void {
    this.sources.push(connections);
  }

  /** Records bytes that were written to sockets and may still be buffered. */
  recordWrite(bytes: number): void {
    this.estimatedBytes += bytes;
    if (this.estimatedBytes > this.maxBytes) this.enforce();
    this.grownBytes += bytes;
    if (this.grownBytes < GROWTH_BYTES) return;
    this.grownBytes = 0;
    this.onGrowth();
  }

  /**
   * Sets a temporary limit for the buffers that are not draining, and closes the largest of them. The caller must repeat
   * the call, because two searches are needed to tell such a buffer from a burst. Infinity removes the limit.
   */
  shrinkTo(bytes: number): void {
    this.reducedBytes = bytes;
    if (this.clock.now() < this.nextSearchAt) return;
    if (bytes === Number.POSITIVE_INFINITY) return this.backlogs.clear();
    this.nextSearchAt = Number.POSITIVE_INFINITY;
    this.clock.defer(() => this.closeBacklogs());
  }

  private closeBacklogs(): void {
    const earlier = this.backlogs;
    const clients = this.sources.flatMap((source) => [...source()]);
    const startedAt = this.clock.now();
    const kernel = this.kernelBacklogs(this.reducedBytes);
    const now = this.clock.now();
    const kernelPauseMs = Math.min((now - startedAt) * KERNEL_PAUSE_FACTOR, MAX_KERNEL_PAUSE_MS);
    this.nextSearchAt = now + SEARCH_INTERVAL_MS + clients.length * SEARCH_MS_PER_CONNECTION + kernelPauseMs;
    const { buffers, holders } = measure(clients, kernel);
    this.backlogs = new Map();
    const stuck: [client: BufferedConnection, bytes: number][] = [];
    for (const buffer of buffers) {
      const bytes = buffer.shared.reduce((total, { length }) => total + length, buffer.own);
      const processBytes = bytes - (kernel?.get(buffer.client) ?? 0);
      const before = earlier.get(buffer.client);
      let stuckAt = now + UNCHANGED_MS;
      if (before !== undefined && bytes >= before.bytes) {
        // While output waits in this process, the kernel's queue grows whenever it accepts more of that output.
        const hasGrown = before.processBytes > 0 ? processBytes > before.processBytes : bytes > before.bytes;
        stuckAt = hasGrown ? now : before.stuckAt;
        if (stuckAt <= now) stuck.push([buffer.client, before.share]);
      }
      this.backlogs.set(buffer.client, { bytes, share: shareOf(buffer, holders), processBytes, stuckAt });
    }
    let sum = stuck.reduce((total, [, bytes]) => total + bytes, 0);
    for (const [client, bytes] of stuck.sort((a, b) => b[1] - a[1])) {
      if (sum <= this.reducedBytes) return;
      client.evict();
      sum -= bytes;
    }
  }

  /**
   * Reserves `bytes` so that a closing connection can flush its send buffer and deliver the close reason. Returns false
   * if closing connections would exceed their share of the limit.
   */
  reserveForClose(bytes: number): boolean {
    if (this.closingBytes + bytes > Math.min(this.maxBytes, this.reducedBytes) * CLOSING_FRACTION) return false;
    this.closingBytes += bytes;
    this.clock.after(CLOSING_TIMEOUT_MS, () => {
      this.closingBytes -= bytes;
    });
    return true;
  }

  /** Returns true if a client may buffer `bytes` above its own limit. The total must stay below `fraction` of the budget. */
  reserveForBurst(bytes: number, fraction: number): boolean {
    const maxTotal = Math.min(this.maxBytes * fraction, this.reducedBytes) - this.burstBytes - bytes;
    if (this.estimatedBytes > maxTotal && this.isEstimateStale) this.enforce();
    if (this.estimatedBytes > maxTotal) return false;
    if (this.burstBytes === 0) {
      this.clock.defer(() => {
        this.burstBytes = 0;
      });
    }
    this.burstBytes += bytes;
    return true;
  }

  private get isEstimateStale(): boolean {
    const writtenBytes = this.estimatedBytes - this.measuredBytes;
    return writtenBytes > this.maxBytes * STALE_FRACTION || this.clock.now() - this.measuredAt >= STALE_MS;
  }

  private enforce(): void {
    const { buffers, holders } = measure(this.sources.flatMap((source) => [...source()]));
    let sum = buffers.reduce((total, { own }) => total + own, this.closingBytes);
    for (const { length } of holders.keys()) sum += length;
    for (const isFirstPass of [true, false]) {
      if (sum <= this.maxBytes) break;
      const clients = buffers
        .filter(({ isEvictedFirst }) => isEvictedFirst === isFirstPass)
        .map((one) => ({ ...one, share: shareOf(one, holders) }));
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
    this.estimatedBytes = sum;
    this.measuredBytes = sum;
    this.measuredAt = this.clock.now();
  }
}
