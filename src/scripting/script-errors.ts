/** Counts and logs a listener's script errors, and retains the most recent ones for the admin API. */
import type { Log, Meter } from '../core/ports.js';
import { setBounded } from '../core/util/bounded-map.js';
import { TokenBucket } from '../core/util/token-bucket.js';

/**
 * Burst size and rate for logging errors. Further errors are only counted, and the next log entry reports their number.
 * A client can trigger thousands of errors per second, and each traceback can take kilobytes.
 */
const LOGGED_AT_ONCE = 100;
const LOGGED_PER_SECOND = 1;
/** Maximum number of distinct errors to retain, and the maximum length of each. */
const KEPT = 20;
const KEPT_CHARACTERS = 4000;

export interface RecentError {
  /** Time of the latest occurrence, in Unix milliseconds. */
  readonly at: number;
  readonly callback: string;
  /** The message and traceback. */
  readonly error: string;
  readonly times: number;
}

export class ScriptErrors {
  /** Keyed by callback and message, with the most recent last. */
  private readonly kept = new Map<string, RecentError>();
  private readonly lines: TokenBucket;
  private notLogged = 0;

  constructor(
    private readonly host: { readonly log: Log; readonly meter: Meter },
    private readonly now: () => number = () => performance.now(),
  ) {
    this.lines = new TokenBucket(LOGGED_PER_SECOND, LOGGED_AT_ONCE, now());
  }

  latest(): RecentError[] {
    return [...this.kept.values()].reverse();
  }

  /** Records an error. `client` is the ID of the callback's connection, if it has one. */
  add(callback: string, error: string, client: string | undefined): void {
    this.host.meter.count('lua_errors_total', 1, callback);
    this.keep(callback, error.slice(0, KEPT_CHARACTERS));
    if (this.mayLog()) this.host.log.error('script error', { event: 'script_failed', callback, client, error });
  }

  private keep(callback: string, error: string): void {
    const key = `${callback} ${error}`;
    const times = (this.kept.get(key)?.times ?? 0) + 1;
    setBounded(this.kept, key, { at: Date.now(), callback, error, times }, KEPT);
  }

  private mayLog(): boolean {
    if (this.lines.take(this.now()) > 0) {
      this.notLogged++;
      return false;
    }
    if (this.notLogged > 0)
      this.host.log.error('some script errors were not logged because of rate limiting', { notLogged: this.notLogged });
    this.notLogged = 0;
    return true;
  }
}
