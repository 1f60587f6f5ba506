/** What came from one peer over the data lane: the numbering of its publishes, and the counts that it waits for (rules 13, 16). */
import type { PublishAck } from '../frames/index.js';

export class Inbox {
  /** Numbering that the peer uses, 0 before the first session, and the last number that arrived. */
  epoch = 0;
  last = 0;
  /**
   * Numbers up to it arrived in earlier sessions. Who dials says what it has, and gets more in the session before until the new one begins:
   * that comes again.
   */
  private had = 0;
  /** Counts of the frames up to `last` that were not sent back yet: triples (frames, success, fail). */
  private counts: number[] = [];
  private countsFrom = 0;

  /** Nobody waits for these counts any more; sent in the next session, they would be taken for those of its first frames. */
  sessionLost(): void {
    this.counts = [];
  }

  /** The peer says where its numbers go on. */
  numbering(epoch: number, first: number): 'resumed' | 'hole' | 'new' {
    const before = this.epoch;
    const last = this.last;
    this.epoch = epoch;
    this.had = before === epoch ? Math.max(this.had, last) : 0;
    this.last = first - 1;
    if (before === epoch && first <= this.had + 1) return 'resumed';
    return before === epoch ? 'hole' : 'new';
  }

  /** Whether the frame with that number is the next one of this session. */
  accepts(seq: number): boolean {
    if (seq !== this.last + 1) return false;
    this.last = seq;
    return true;
  }

  /** The frame that was accepted last had come before. */
  get isRepeated(): boolean {
    return this.last <= this.had;
  }

  /** Notes the counts of the frame that was accepted last. */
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

  /** The counts to send back now; null when there are none. */
  takeCounts(): PublishAck | null {
    if (this.counts.length === 0) return null;
    const frame = { kind: 'publishAck', seq: this.countsFrom, counts: this.counts } as const;
    this.counts = [];
    return frame;
  }
}
