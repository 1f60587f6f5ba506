/**
 * Passes an application's reads and writes through admission control. They have no deadline, so a burst makes their promises
 * settle later instead of failing them. The calls for one channel start in order.
 */
import type { RunningNode } from '../node/running-node.js';

const APPLICATION = Symbol('application');

export class Backpressure {
  /** The functions that start the waiting calls, oldest first. */
  private readonly waiting = new Set<() => void>();

  constructor(private readonly admission: RunningNode['admission']) {}

  /** Calls `run` or `reject`, possibly before it returns. `retained` is the data that the call holds while it waits. */
  admit(channel: unknown, retained: unknown, reject: (error: unknown) => void, run: () => void): void {
    const start = (): void => {
      try {
        if (this.waiting.delete(start)) run();
      } catch (error) {
        reject(error);
      }
    };
    this.waiting.add(start);
    this.admission.admit({
      params: retained,
      user: APPLICATION,
      maxWaitMs: Number.POSITIVE_INFINITY,
      channels: () => (typeof channel === 'string' ? [channel] : []),
      start,
      refuse: (error) => this.waiting.delete(start) && reject(error),
    });
  }

  /** Starts all waiting calls, so that a node that closes treats them like the others in progress. */
  flush(): void {
    for (const start of this.waiting) start();
  }
}
