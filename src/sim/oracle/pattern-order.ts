/** Checks the order in which one pattern subscription receives the messages of one channel with history. */
import { formatPosition } from '../../core/history/log/position.js';
import type { Position } from '../../core/message/message.js';

/** A history that has expired or was evicted starts again at offset 1 in another epoch. */
const follows = (before: Position, next: Position): boolean =>
  next.offset === before.offset + 1 || (next.offset === 1 && next.epoch !== before.epoch);

export class PatternOrder {
  /** The positions that the next message may follow. A message after a gap can be a late one, so it only adds a choice. */
  private ends: Position[] = [];
  /** True while every message has followed a gap. They may all be late, and older than the start of the subscription. */
  private mayAllBeLate = true;

  /**
   * Returns a description of the violation, or null. `hadGap` is true if a gap was reported since the previous message or,
   * for the first message, since the subscribe.
   */
  receive(position: Position, { hadGap }: { readonly hadGap: boolean }): string | null {
    const ends = this.ends;
    if (hadGap) {
      ends.push(position);
      return null;
    }
    this.ends = [position];
    const mayBeFirst = this.mayAllBeLate && ends.every(({ offset }) => offset < position.offset);
    this.mayAllBeLate = false;
    if (mayBeFirst || ends.some((end) => follows(end, position))) return null;
    return `received ${formatPosition(position)} after ${formatPosition(ends.at(-1)!)}`;
  }
}
