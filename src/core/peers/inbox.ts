/**
 * Tracks the publishes received from one peer: their sequence numbers, and the delivery counts to acknowledge (rules 13
 * and 16).
 */
import type { PublishAck } from '../frames/index.js';

export class Inbox {
  /** The peer's sequence epoch, or 0 before the first session. */
  epoch = 0;
  /** The last sequence number received. */
  last = 0;
  /** The time at which the last frame of any kind arrived. */
  receivedAt = Number.NEGATIVE_INFINITY;
  /**
   * The highest sequence number received in earlier sessions. Frames can still arrive on the old session after HELLO
   * has reported the last number, and the peer resends those frames in the new session.
   */
  private previousLast = 0;
  /** Unsent delivery counts for the frames up to `last`, as (frames, success, fail) triples. */
  private counts: number[] = [];
  private countsFrom = 0;

  /** Discards the unsent counts. In the next session, the peer would apply them to the wrong frames. */
  sessionLost(): void {
    this.counts = [];
  }

  /**
   * Handles a sequenceStart frame. Returns whether the sequence continues, has skipped numbers or belongs to a new
   * epoch.
   */
  numbering(epoch: number, first: number): 'resumed' | 'hole' | 'new' {
    const before = this.epoch;
    const last = this.last;
    this.epoch = epoch;
    this.previousLast = before === epoch ? Math.max(this.previousLast, last) : 0;
    this.last = first - 1;
    if (before === epoch && first <= this.previousLast + 1) return 'resumed';
    return before === epoch ? 'hole' : 'new';
  }

  /** Advances the sequence and returns true if `seq` is the next expected number. */
  accepts(seq: number): boolean {
    if (seq !== this.last + 1) return false;
    this.last = seq;
    return true;
  }

  /** True if the last accepted frame was already received in an earlier session. */
  get isRepeated(): boolean {
    return this.last <= this.previousLast;
  }

  /** Records the delivery counts of the last accepted frame. */
  count(success: number, fail: number): void {
    const counts = this.counts;
    const at = counts.length - 3;
    if (at >= 0 && counts[at + 1] === success && counts[at + 2] === fail) {
      counts[at]++;
      return;
    }
    if (at < 0) this.countsFrom = this.last;
    counts.push(1, success, fail);
  }

  get hasCounts(): boolean {
    return this.counts.length > 0;
  }

  /** Removes the unsent counts and returns them as a frame, or returns null if there are none. */
  takeCounts(): PublishAck | null {
    if (!this.hasCounts) return null;
    const frame = { kind: 'publishAck', seq: this.countsFrom, counts: this.counts } as const;
    this.counts = [];
    return frame;
  }
}
