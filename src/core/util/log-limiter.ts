/** Limits how often a recurring condition is logged. */
import { setBounded } from './bounded-map.js';

const MAX_SUBJECTS = 1000;

/** Allows one log line per subject in each interval. */
export class LogLimiter {
  private readonly subjects = new Map<string, { readonly loggedAt: number; suppressed: number }>();

  constructor(private readonly intervalMs: number) {}

  allows(now: number, subject = ''): boolean {
    return this.take(now, subject) !== null;
  }

  /** Returns null if this line must be suppressed, and otherwise the number of lines suppressed since the previous one. */
  take(now: number, subject = ''): number | null {
    const last = this.subjects.get(subject);
    if (last !== undefined && now - last.loggedAt < this.intervalMs) {
      last.suppressed++;
      return null;
    }
    setBounded(this.subjects, subject, { loggedAt: now, suppressed: 0 }, MAX_SUBJECTS);
    return last?.suppressed ?? 0;
  }
}
