/**
 * Limits the bytes that background copies have in flight. They share links and disks with publishes, so the limit shrinks
 * when copies take noticeably longer than the fastest one did, and grows otherwise.
 */

import type { Clock } from '../../../ports.js';

const MIN_BYTES = 65_536;
const MAX_BYTES = 4_194_304;
/** The delay that copies may add to a round trip. */
const QUEUEING_MS = 100;
const DISTANT_MS = 20;

export class TransferWindow {
  limit = MIN_BYTES;
  private inFlight = 0;
  private fastestMs = Number.POSITIVE_INFINITY;
  private shrunkAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly clock: Clock) {}

  get hasRoom(): boolean {
    return this.inFlight < this.limit;
  }

  /** True if even the fastest copy took longer than a round trip within one region. */
  get isDistant(): boolean {
    return this.fastestMs >= DISTANT_MS;
  }

  /** Records the start of a copy. Call the returned function when it is on disk. */
  begin(bytes: number): () => void {
    const startedAt = this.clock.now();
    this.inFlight += bytes;
    return () => {
      const now = this.clock.now();
      this.inFlight -= bytes;
      this.fastestMs = Math.min(this.fastestMs, now - startedAt);
      if (now - startedAt < this.fastestMs + QUEUEING_MS) this.limit = Math.min(MAX_BYTES, this.limit + bytes / 4);
      // Copies that started before the last decrease say nothing about the new limit.
      else if (startedAt >= this.shrunkAt) {
        this.limit = Math.max(MIN_BYTES, this.limit / 2);
        this.shrunkAt = now;
      }
    };
  }
}
