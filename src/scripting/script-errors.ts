/** What went wrong in the scripts of one server: counted, logged, and the latest kept with their tracebacks for people. */
import type { Log, Meter } from '../core/ports.js';
import { setBounded } from '../core/util/bounded-map.js';
import { TokenBucket } from '../core/util/token-bucket.js';

/**
 * Errors that are logged at once, and then per second; more are counted only, and the next line is about those. A client that has found
 * an error can cause thousands a second, for months, and a line with its traceback may have kilobytes.
 */
const LOGGED_AT_ONCE = 100;
const LOGGED_PER_SECOND = 1;
/** Different errors that are kept, and what is kept of each. */
const KEPT = 20;
const KEPT_CHARACTERS = 4000;

export interface RecentError {
  /** Milliseconds since 1970, of the last time. */
  readonly at: number;
  readonly callback: string;
  /** Message and traceback. */
  readonly error: string;
  readonly times: number;
}

export class ScriptErrors {
  /** By callback and text, the latest last. */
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

  /** `client`: whose callback it was, where it was somebody's. */
  add(callback: string, error: string, client: string | undefined): void {
    this.host.meter.count('lua_errors_total', 1, callback);
    this.keep(callback, error.slice(0, KEPT_CHARACTERS));
    if (this.mayLog()) this.host.log.error('error in a script', { event: 'script_failed', callback, client, error });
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
    if (this.notLogged > 0) this.host.log.error('more Lua errors than are logged', { notLogged: this.notLogged });
    this.notLogged = 0;
    return true;
  }
}
