/** Limits the number of requests in flight. Calls get a slot in the order in which they asked for one. */
export class Slots {
  private readonly waiting = new Set<(hasSlot: boolean) => void>();

  constructor(private free: number) {}

  tryAcquire(): boolean {
    if (this.free === 0) return false;
    this.free--;
    return true;
  }

  /** Waits for a released slot. Resolves with false if the time runs out or `signal` is aborted first. */
  wait(seconds: number, signal: AbortSignal | undefined): Promise<boolean> {
    return new Promise((resolve) => {
      const finish = (hasSlot: boolean): void => {
        this.waiting.delete(finish);
        clearTimeout(timer);
        signal?.removeEventListener('abort', giveUp);
        resolve(hasSlot);
      };
      const giveUp = (): void => finish(false);
      const timer = setTimeout(giveUp, seconds * 1000);
      signal?.addEventListener('abort', giveUp);
      this.waiting.add(finish);
    });
  }

  release(): void {
    const [next] = this.waiting;
    if (next) next(true);
    else this.free++;
  }
}
