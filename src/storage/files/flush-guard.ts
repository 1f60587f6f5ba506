/**
 * Keeps the snapshots of lookups away from compactions. classic-level holds a snapshot during each lookup in the thread pool,
 * which can take seconds on a slow disk. A snapshot affects a compaction only if a later write has been flushed from LevelDB's
 * write buffer to a table. A flush therefore waits for the lookups that began before the last write had ended.
 */
export class FlushGuard {
  /** True while a write or a flush waits for lookups. */
  isWaiting = false;
  private finishedWrites = 0;
  /** The running lookups, each with the value of `finishedWrites` at its start. */
  private readonly lookups = new Map<Promise<unknown>, number>();
  /** Resolves when the writes and flushes that have been requested have ended. It is null if there are none. */
  private turn: Promise<unknown> | null = null;

  /** `isBufferFull` returns true if LevelDB may flush its write buffer before the next write. */
  constructor(private readonly isBufferFull: () => boolean) {}

  noteLookup(lookup: Promise<unknown>): void {
    const forget = (): void => void this.lookups.delete(lookup);
    this.lookups.set(lookup, this.finishedWrites);
    lookup.then(forget, forget);
  }

  write(write: () => Promise<void>): Promise<void> {
    return this.inTurn(async () => {
      if (this.lookups.size > 0 && this.isBufferFull()) await this.waitForOlderLookups();
      await write().finally(() => this.finishedWrites++);
    });
  }

  /** Calls `start`, which makes LevelDB flush its write buffer. Writes wait until its promise has settled. */
  flush(start: () => Promise<unknown>): Promise<void> {
    return this.inTurn(async () => {
      await this.waitForOlderLookups();
      await start();
    });
  }

  /** No write runs meanwhile, so the lookups that begin during the wait see the latest state. */
  private async waitForOlderLookups(): Promise<void> {
    this.isWaiting = true;
    await Promise.allSettled([...this.lookups].flatMap(([lookup, at]) => (at < this.finishedWrites ? [lookup] : [])));
    this.isWaiting = false;
  }

  private inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.turn === null ? work() : this.turn.then(work);
    const end = (): void => {
      if (this.turn === turn) this.turn = null;
    };
    const turn = done.then(end, end);
    this.turn = turn;
    return done;
  }
}
