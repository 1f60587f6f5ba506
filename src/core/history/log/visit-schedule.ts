/**
 * Remembers by name the stored channels that need a visit soonest. A large store always has some that are due, and finding
 * them with a scan would read every head. A scan is needed only when the first channel that did not fit is due.
 */
import { LinkedMap } from '../../util/linked-map.js';

export const MAX_SCHEDULED = 16_384;
/** Only the channels that are due within this time are checked on every call. */
const SOON_MS = 60_000;

export class VisitSchedule {
  /** The earliest time at which a channel that is not in the schedule may be due. */
  scanAt = Number.POSITIVE_INFINITY;
  private readonly times = new LinkedMap<string, number>();
  /** Includes all channels that are due by `soonUntil`. */
  private readonly soon = new LinkedMap<string, number>();
  private soonUntil = Number.NEGATIVE_INFINITY;

  set(channel: string, dueAt: number): void {
    if (this.times.size >= MAX_SCHEDULED && !this.times.has(channel) && dueAt < this.scanAt) this.forgetLaterHalf();
    if (dueAt >= this.scanAt) return this.delete(channel);
    this.times.set(channel, dueAt);
    if (dueAt <= this.soonUntil) this.soon.set(channel, dueAt);
    else this.soon.delete(channel);
  }

  /** Must be called before a scan, which then sets the time of every channel again. */
  beginScan(): void {
    this.scanAt = Number.POSITIVE_INFINITY;
  }

  /** Removes and returns up to `limit` channels that are due. */
  takeDue(now: number, limit: number): string[] {
    if (now > this.soonUntil) {
      this.soonUntil = now + SOON_MS;
      for (const [channel, dueAt] of this.times)
        if (dueAt <= this.soonUntil && !this.soon.has(channel)) this.soon.set(channel, dueAt);
    }
    const due = [...this.soon]
      .filter(([, dueAt]) => dueAt <= now)
      .map(([channel]) => channel)
      .slice(0, Math.max(0, limit));
    for (const channel of due) this.delete(channel);
    return due;
  }

  private delete(channel: string): void {
    this.times.delete(channel);
    this.soon.delete(channel);
  }

  private forgetLaterHalf(): void {
    const median = Float64Array.from(this.times.values()).sort()[MAX_SCHEDULED / 2];
    this.scanAt = Math.min(this.scanAt, median);
    for (const [channel, dueAt] of this.times) if (dueAt >= median) this.delete(channel);
  }
}
