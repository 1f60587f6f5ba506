/**
 * Keeps a node within its container's memory. The budgets add up to more than the container, so a nearly full node
 * shrinks its history, then refuses new clients, and then closes the connections that have a backlog.
 */
import type { Clock, Log } from '../core/ports.js';
import type { ContainerMemory, MemoryReading } from '../runtime/container-memory.js';

/** Each step starts at a share of the memory that other programs leave to the node. */
export const SHRINK_HISTORY = 0.8;
const REFUSE_CLIENTS = 0.88;
const DROP_BUFFERS = 0.9;
const STEPS = [
  { from: SHRINK_HISTORY, action: 'shrinks its history in memory' },
  { from: REFUSE_CLIENTS, action: 'refuses additional clients' },
  { from: DROP_BUFFERS, action: 'refuses additional clients and closes connections that have a backlog' },
];
/** Above this share, clients that have left are not replaced, because something else has taken their memory. */
const REFUSE_REPLACEMENTS = 0.96;
/** In the last step, output and input may each use this share of the free memory. */
const BUFFER_SHARE = 0.25;
/** A node always accepts as many clients as would fit into its free memory if each had this size. */
const LARGE_CLIENT_BYTES = 64 * 1024;

/** An embedded node shares its process with an application, so its own memory is estimated. */
const EMBEDDED_NODE_BYTES = 64 * 1024 * 1024;
const EMBEDDED_CLIENT_BYTES = 16 * 1024;

/** The minimum time between two readings. */
const READ_INTERVAL_MS = 20;
/** A step is reported for this long after it last applied, because memory use varies with each garbage collection. */
const REPORT_MS = 30_000;
/** The peak number of clients is forgotten after this long without pressure. */
const PEAK_MS = 600_000;

export interface PressureOptions {
  readonly memory: ContainerMemory;
  readonly clock: Pick<Clock, 'now'>;
  readonly log: Pick<Log, 'info' | 'warn'>;
  /** The number of workers that share the container. */
  readonly processes: number;
  readonly isEmbedded: boolean;
  clients(): number;
  historyBytes(): number;
  /** Both limits are infinite while their step does not apply. They may be set during a delivery. */
  limitHistory(bytes: number): void;
  limitBuffers(bytes: number): void;
}

export class MemoryPressure {
  /** The number of the highest step that applied recently, or 0. */
  step = 0;
  private readonly appliedAt = STEPS.map(() => Number.NEGATIVE_INFINITY);
  private readAt = Number.NEGATIVE_INFINITY;
  private maxClients = Number.POSITIVE_INFINITY;
  private peakClients = 0;
  private peakExpiresAt = 0;

  constructor(private readonly options: PressureOptions) {}

  /** Describes the current step for operators. */
  get warning(): string | null {
    if (this.step === 0) return null;
    return `memory is nearly full, so this node ${STEPS[this.step - 1].action}; raise the container's memory limit or add nodes`;
  }

  /** Returns true if another client fits, in addition to those that are connected and `pending` handshakes. */
  admitsClient(pending: number): boolean {
    this.check();
    return this.maxClients === Number.POSITIVE_INFINITY || this.options.clients() + pending < this.maxClients;
  }

  /** Reads the memory use and applies the steps. One tick can fill the container, so a timer must not be the only caller. */
  check(): void {
    const { options } = this;
    const now = options.clock.now();
    if (now - this.readAt < READ_INTERVAL_MS) return;
    this.readAt = now;
    const clients = options.clients();
    const reading = options.memory.read(clients);
    const ownBytes = reading === null ? 0 : this.ownBytes(reading, clients) / options.processes;
    const freeBytes =
      reading === null
        ? Number.POSITIVE_INFINITY
        : Math.max(1, reading.limitBytes - reading.usedBytes) / options.processes;
    const share = ownBytes / (ownBytes + freeBytes);
    this.report(share, now, { ...reading, clients });
    // A negative excess lets the history grow again.
    const excessBytes = ownBytes - SHRINK_HISTORY * (ownBytes + freeBytes);
    options.limitHistory(this.step > 0 ? options.historyBytes() - excessBytes : Number.POSITIVE_INFINITY);
    this.limitClients(share, now, clients, freeBytes);
    options.limitBuffers(share >= DROP_BUFFERS ? freeBytes * BUFFER_SHARE : Number.POSITIVE_INFINITY);
  }

  private ownBytes({ usedBytes, foreignBytes }: MemoryReading, clients: number): number {
    const bytes = usedBytes - foreignBytes;
    if (!this.options.isEmbedded) return bytes;
    return Math.min(bytes, EMBEDDED_NODE_BYTES + clients * EMBEDDED_CLIENT_BYTES + this.options.historyBytes());
  }

  /** The memory of a closed connection stays resident and is reused, so the node accepts as many clients as it had. */
  private limitClients(share: number, now: number, clients: number, freeBytes: number): void {
    if (this.step > 0) this.peakExpiresAt = now + PEAK_MS;
    if (clients >= this.peakClients || now >= this.peakExpiresAt) {
      this.peakClients = clients;
      this.peakExpiresAt = now + PEAK_MS;
    }
    if (share < REFUSE_CLIENTS) this.maxClients = Number.POSITIVE_INFINITY;
    else this.maxClients = Math.max(share < REFUSE_REPLACEMENTS ? this.peakClients : 0, freeBytes / LARGE_CLIENT_BYTES);
  }

  private report(share: number, now: number, fields: Record<string, number>): void {
    for (const [i, { from }] of STEPS.entries()) if (share >= from) this.appliedAt[i] = now;
    const step = this.appliedAt.filter((at) => now - at < REPORT_MS).length;
    if (step === this.step) return;
    this.step = step;
    const { log } = this.options;
    if (this.warning === null) log.info('this node has enough free memory again', { event: 'memory_freed', ...fields });
    else log.warn(this.warning, { event: 'memory_full', step, ...fields });
  }
}
