/**
 * Slows down password guessing, per user and address. After a few failures, each attempt is delayed, and the delay
 * doubles with every further failure. Attempts are delayed rather than rejected so that a correct one still succeeds,
 * unless too many are already queued.
 */
import { setBounded } from '../../core/util/bounded-map.js';

const FREE_FAILURES = 5;
const FIRST_WAIT_MS = 1_000;
const LONGEST_WAIT_MS = 10_000;
const FORGET_AFTER_MS = 600_000;
const MAX_PLACES = 10_000;
/** Maximum number of queued attempts per key. */
const MAX_WAITING = 8;

interface Record {
  failures: number;
  /** The earliest time at which the next attempt may be checked. */
  next: number;
  last: number;
}

export class LoginThrottle {
  private readonly places = new Map<string, Record>();

  constructor(private readonly now: () => number) {}

  /** Returns how long to delay the next attempt for a key, or null if too many are already queued. */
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

/** Returns the delay after the given number of failures. */
function pauseMs(failures: number): number {
  const excess = failures - FREE_FAILURES;
  return excess <= 0 ? 0 : Math.min(LONGEST_WAIT_MS, FIRST_WAIT_MS * 2 ** Math.min(excess - 1, 16));
}
