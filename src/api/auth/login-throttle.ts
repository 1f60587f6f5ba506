/**
 * Slows down password guessing, per user and address. After a few failures, each attempt is delayed, and the delay
 * doubles with every further failure. Attempts are delayed rather than rejected so that a correct one still succeeds,
 * unless too many are already queued.
 */
import { exponentialBackoff } from '../../core/util/backoff.js';
import { LinkedMap } from '../../core/util/linked-map.js';

const FREE_FAILURES = 5;
const INITIAL_DELAY_MS = 1_000;
const MAX_DELAY_MS = 10_000;
const RECORD_TTL_MS = 600_000;
const MAX_KEYS = 10_000;
/** Maximum number of queued attempts per key. */
const MAX_WAITING = 8;

interface FailureRecord {
  failures: number;
  /** The earliest time at which the next attempt may be checked. */
  next: number;
  last: number;
}

export class LoginThrottle {
  private readonly records = new LinkedMap<string, FailureRecord>(MAX_KEYS);

  constructor(private readonly now: () => number) {}

  /** Returns how long to delay the next attempt for a key, or null if too many are already queued. */
  delayMs(key: string): number | null {
    const now = this.now();
    const record = this.records.get(key);
    if (record === undefined || record.next <= now) return 0;
    const pause = pauseMs(record.failures);
    const delay = record.next - now;
    if (delay > MAX_WAITING * pause) return null;
    record.next += pause;
    return delay;
  }

  failed(key: string): void {
    const now = this.now();
    let record = this.records.get(key);
    if (record === undefined || now - record.last > RECORD_TTL_MS) record = { failures: 0, next: 0, last: now };
    record.failures++;
    record.last = now;
    record.next = Math.max(record.next, now + pauseMs(record.failures));
    this.records.set(key, record);
  }

  succeeded(key: string): void {
    this.records.delete(key);
  }
}

/** Returns the delay after the given number of failures. */
function pauseMs(failures: number): number {
  const excess = failures - FREE_FAILURES;
  return excess <= 0 ? 0 : exponentialBackoff(excess, INITIAL_DELAY_MS, MAX_DELAY_MS);
}
