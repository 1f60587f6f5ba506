/**
 * Paces the reads of a backup, so that they leave most of a slow disk's time to publishes. A read that was slow while the
 * store was writing is followed by a pause. The copy of a fast disk or of an idle store therefore runs at full speed.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** The part of the committer that shows whether the store is writing. */
export interface Writes {
  readonly isIdle: boolean;
  readonly totals: { readonly batch: number };
}

export interface PacerClock {
  now(): number;
  sleep(ms: number): Promise<void>;
}

/** A disk with spare capacity returns a part within this time. */
const FAST_READ_MS = 10;
/** The pause is this multiple of the time by which the read exceeded `FAST_READ_MS`. */
const PAUSE_FACTOR = 3;
/** The pause delays the next request, which times out after 2 seconds if another node has forwarded it. */
const MAX_PAUSE_MS = 1000;

const REAL_CLOCK: PacerClock = { now: () => performance.now(), sleep };

export class ReadPacer {
  /** Resolves when the reads that have been requested have ended. */
  private turn: Promise<unknown> = Promise.resolve();
  private pausedUntil = 0;
  /** The store's last batch at the end of the previous read. */
  private lastBatch: number;

  constructor(
    private readonly committer: Writes,
    private readonly clock = REAL_CLOCK,
  ) {
    this.lastBatch = this.committer.totals.batch;
  }

  /**
   * Runs one read at a time. A request that is repeated after a timeout would otherwise take the last place in the store's
   * read queue from the clients. The caller limits the number of waiting reads.
   */
  run<T>(read: () => Promise<T>): Promise<T> {
    const result = this.turn.then(() => this.runAfterPause(read));
    this.turn = Promise.allSettled([result]);
    return result;
  }

  private async runAfterPause<T>(read: () => Promise<T>): Promise<T> {
    const remainingMs = this.pausedUntil - this.clock.now();
    if (remainingMs > 0) await this.clock.sleep(remainingMs);
    const startedAt = this.clock.now();
    const result = await read();
    const endedAt = this.clock.now();
    const hasWritten = !this.committer.isIdle || this.committer.totals.batch !== this.lastBatch;
    this.lastBatch = this.committer.totals.batch;
    if (hasWritten)
      this.pausedUntil = endedAt + Math.min(MAX_PAUSE_MS, PAUSE_FACTOR * (endedAt - startedAt - FAST_READ_MS));
    return result;
  }
}
