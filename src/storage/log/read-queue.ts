/** Limits concurrent reads. They share Node.js's four worker threads with syncs and compactions, which must not wait. */
import { Fifo } from '../../core/util/fifo.js';

const MAX_READS = 2;

export class ReadQueue {
  private readonly active = new Set<Promise<unknown>>();
  /** The core limits its outstanding reads, and each background task has at most one. */
  private readonly waiting = new Fifo<() => void>();

  /** Runs an asynchronous read when it is its turn. */
  run<T>(read: () => Promise<T>): Promise<T> {
    if (this.active.size < MAX_READS) return this.runNow(read);
    return new Promise((resolve) => this.waiting.push(() => resolve(this.runNow(read))));
  }

  /** Resolves when the reads that have begun are finished. Until then, a compaction keeps the records that they can see. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.active);
  }

  /** Runs a read without waiting for its turn, so it can exceed the limit. */
  runNow<T>(read: () => Promise<T>): Promise<T> {
    const running = (async () => read())();
    const next = (): void => {
      this.active.delete(running);
      if (this.active.size < MAX_READS) this.waiting.shift()?.();
    };
    this.active.add(running);
    running.then(next, next);
    return running;
  }
}
