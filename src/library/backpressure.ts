/**
 * Passes an application's reads and writes through admission control. They have no deadline, so a burst makes their promises
 * settle later instead of failing them. The calls for one channel start in order.
 */

import { DEFAULTS } from '../core/mesh-options.js';
import { heapBytesOf } from '../flow-control/heap-budget.js';
import type { RunningNode } from '../node/running-node.js';

const APPLICATION = Symbol('application');
/**
 * A burst that fits into the node's queue of unconfirmed publishes can always wait, even with a small heap. Only the calls beyond
 * this allowance count toward the memory of the admission queue.
 */
const MAX_CALLS = DEFAULTS.historyQueue;
const MAX_BYTES = DEFAULTS.historyQueueBytes;

export class Backpressure {
  /** The functions that start the waiting calls, oldest first. */
  private readonly waiting = new Set<() => void>();
  private bytes = 0;

  constructor(private readonly admission: RunningNode['admission']) {}

  /** Calls `run` or `reject`, possibly before it returns. `retained` is the data that the call holds while it waits. */
  admit(channel: unknown, retained: unknown, reject: (error: unknown) => void, run: () => void): void {
    const isWithinAllowance = this.waiting.size < MAX_CALLS && this.bytes < MAX_BYTES;
    const bytes = retained instanceof Uint8Array ? retained.length : heapBytesOf(retained);
    const remove = (): boolean => {
      const wasWaiting = this.waiting.delete(start);
      if (wasWaiting) this.bytes -= bytes;
      return wasWaiting;
    };
    const start = (): void => {
      try {
        if (remove()) run();
      } catch (error) {
        reject(error);
      }
    };
    this.waiting.add(start);
    this.bytes += bytes;
    this.admission.admit({
      params: retained,
      hasOwnLimit: isWithinAllowance,
      user: APPLICATION,
      maxWaitMs: Number.POSITIVE_INFINITY,
      channels: () => (typeof channel === 'string' ? [channel] : []),
      start,
      refuse: (error) => remove() && reject(error),
    });
  }

  /** Starts all waiting calls, so that a node that closes treats them like the others in progress. */
  flush(): void {
    for (const start of this.waiting) start();
  }
}
