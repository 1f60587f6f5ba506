/** Limits the number of requests in flight. */

export type Release = () => void;

export interface SlotPool {
  tryAcquire(): Release | null;
  /** Waits for a released slot. Resolves with null if the time runs out or `signal` is aborted first. */
  wait(seconds: number, isRetry: boolean, signal: AbortSignal | undefined): Promise<Release | null>;
}

/**
 * Calls get a slot in the order in which they asked for one, but retries come first,
 * because they have already waited once and have less time left.
 */
export class Slots implements SlotPool {
  private readonly firstAttempts = new Set<(hasSlot: boolean) => void>();
  private readonly retries = new Set<(hasSlot: boolean) => void>();

  /** The limit may change before each release. */
  constructor(private readonly capacity: { readonly limit: number; inFlight: number }) {}

  tryAcquire(): Release | null {
    if (this.capacity.inFlight + 1 > this.capacity.limit) return null;
    this.capacity.inFlight++;
    return this.release;
  }

  wait(seconds: number, isRetry: boolean, signal: AbortSignal | undefined): Promise<Release | null> {
    const queue = isRetry ? this.retries : this.firstAttempts;
    return new Promise((resolve) => {
      const finish = (hasSlot: boolean): void => {
        queue.delete(finish);
        clearTimeout(timer);
        signal?.removeEventListener('abort', giveUp);
        resolve(hasSlot ? this.release : null);
      };
      const giveUp = (): void => finish(false);
      const timer = setTimeout(giveUp, seconds * 1000);
      signal?.addEventListener('abort', giveUp);
      queue.add(finish);
    });
  }

  private readonly release = (): void => {
    this.capacity.inFlight--;
    for (;;) {
      const [next] = this.retries.size > 0 ? this.retries : this.firstAttempts;
      if (next === undefined || this.tryAcquire() === null) return;
      next(true);
    }
  };
}
