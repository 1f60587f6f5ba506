/**
 * Slows the guessing of passwords, for each user and address by itself. After a few wrong logins each further one waits before
 * it is looked at, and twice as long after each that was wrong, too. Logins wait instead of being refused, so that a right one
 * among them succeeds. Only when too many wait are more of them refused.
 */
import { setBounded } from '../../core/util/bounded-map.js';

const FREE_FAILURES = 5;
const FIRST_WAIT_MS = 1_000;
const LONGEST_WAIT_MS = 10_000;
const FORGET_AFTER_MS = 600_000;
const MAX_PLACES = 10_000;
/** Logins that may wait at one place. */
const MAX_WAITING = 8;

interface Record {
  failures: number;
  /** When the next one may be looked at. */
  next: number;
  last: number;
}

export class LoginThrottle {
  private readonly places = new Map<string, Record>();

  constructor(private readonly now: () => number) {}

  /** Milliseconds after which one more login of this place may be looked at, 0 for at once; null when too many wait already. */
  delayMs(place: string): number | null {
    const now = this.now();
    const record = this.places.get(place);
    if (record === undefined || record.next <= now) return 0;
    const pause = pauseMs(record.failures);
    const delay = record.next - now;
    if (delay > MAX_WAITING * pause) return null;
    record.next += pause;
    return delay;
  }

  failed(place: string): void {
    const now = this.now();
    let record = this.places.get(place);
    if (record === undefined || now - record.last > FORGET_AFTER_MS) record = { failures: 0, next: 0, last: now };
    record.failures++;
    record.last = now;
    record.next = Math.max(record.next, now + pauseMs(record.failures));
    setBounded(this.places, place, record, MAX_PLACES);
  }

  succeeded(place: string): void {
    this.places.delete(place);
  }
}

/** How long the next login waits after so many wrong ones. */
function pauseMs(failures: number): number {
  const excess = failures - FREE_FAILURES;
  return excess <= 0 ? 0 : Math.min(LONGEST_WAIT_MS, FIRST_WAIT_MS * 2 ** Math.min(excess - 1, 16));
}
