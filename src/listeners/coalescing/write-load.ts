/** Measures the cost of writes, and decides whether the node has the time to write every message in its own tick. */

/** The node is busy if immediate writes would take more than this share of its thread. */
const MAX_SHARE = 0.5;
/** The work above that share at which the node becomes busy, so that a short peak delays nothing. */
const BUSY_AT_MS = 50;
/** The averages cover about this many writes. */
const SAMPLE_WRITES = 2000;
/** Wall time beyond this multiple of the CPU time counts as a pause of the process, and not as a cost of writes. */
const MAX_SLOWDOWN = 4;

export interface WriteSample {
  wallMs: number;
  cpuMs: number;
  writes: number;
  /** The number of writes that the same messages would have needed without a delay. */
  immediateWrites: number;
}

/**
 * Returns the time that the writes took, excluding long pauses of the process. It uses wall time, because a node that
 * shares its core, or has a CPU limit, has less time for writes.
 */
export function costMsOf({ wallMs, cpuMs }: WriteSample): number {
  return Math.min(wallMs, MAX_SLOWDOWN * cpuMs);
}

export class WriteLoad {
  isBusy = false;
  /** The average cost of the recent writes. */
  writeMs = 0;
  /** The estimated cost of a write that contains the messages of only one tick. */
  private immediateWriteMs = 0;
  private excessMs = 0;
  private updatedAt = 0;
  private readonly recent: WriteSample = { wallMs: 0, cpuMs: 0, writes: 0, immediateWrites: 0 };

  record(sample: WriteSample): void {
    if (sample.writes === 0) return;
    const recent = this.recent;
    const weight = Math.exp(-sample.writes / SAMPLE_WRITES);
    recent.wallMs = recent.wallMs * weight + sample.wallMs;
    recent.cpuMs = recent.cpuMs * weight + sample.cpuMs;
    recent.writes = recent.writes * weight + sample.writes;
    recent.immediateWrites = recent.immediateWrites * weight + sample.immediateWrites;
    const ms = costMsOf(recent);
    this.writeMs = ms / recent.writes;
    // A combined write costs at least as much as one of the writes that it replaces, and at most as much as all of them.
    this.immediateWriteMs = Math.min(this.writeMs, Math.max(this.immediateWriteMs, ms / recent.immediateWrites));
  }

  /** Starts or continues a busy period. The time until `now` went into writes, so it must not count as rest. */
  fellBehind(now: number): void {
    this.excessMs = Number.POSITIVE_INFINITY;
    this.updatedAt = now;
  }

  /** Ends the busy period at the next update. */
  reset(): void {
    this.excessMs = 0;
  }

  /**
   * Adds the writes that immediate delivery would have made since the last call. The excess is capped, so that `restMs`
   * without writes end a busy period, however long it has lasted.
   */
  update(now: number, immediateWrites: number, restMs: number): void {
    const remainingMs = Math.max(0, this.excessMs - (now - this.updatedAt) * MAX_SHARE);
    this.isBusy = remainingMs > BUSY_AT_MS;
    this.excessMs = Math.min(BUSY_AT_MS + restMs * MAX_SHARE, remainingMs + immediateWrites * this.immediateWriteMs);
    this.updatedAt = now;
  }
}
