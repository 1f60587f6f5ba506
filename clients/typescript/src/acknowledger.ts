/** Combines the acknowledgements of a worker's jobs, because a request costs about the same for one lease as for many. */

import { LumeshError } from './error.js';
import { sleep } from './time.js';

/**
 * The longest time that a batch waits for the previous request, so that one lost response does not delay other jobs.
 */
const MAX_WAIT_SECONDS = 0.05;

interface Batch {
  /** The worker's concurrency limits the number of leases, because each job keeps its slot until it is acknowledged. */
  readonly leases: string[];
  readonly stored: Promise<unknown>;
}

export class Acknowledger {
  /** The batch that has not been sent yet. */
  private next: Batch | null = null;
  /** Aborted when the latest request has ended. */
  private latest = AbortSignal.abort();

  constructor(private readonly send: (leases: readonly string[]) => Promise<unknown>) {}

  async acknowledge(lease: string): Promise<void> {
    this.next ??= this.startBatch();
    const { leases, stored } = this.next;
    leases.push(lease);
    try {
      await stored;
    } catch (error) {
      // A node refuses the whole request if one lease is invalid, for example because the consumer was reset.
      if (leases.length === 1 || !(error instanceof LumeshError && error.code === 'invalid_argument')) throw error;
      await this.send([lease]);
    }
  }

  private startBatch(): Batch {
    const leases: string[] = [];
    const stored = sleep(MAX_WAIT_SECONDS, this.latest).then(() => {
      const request = new AbortController();
      this.next = null;
      this.latest = request.signal;
      return this.send(leases).finally(() => request.abort());
    });
    return { leases, stored };
  }
}
