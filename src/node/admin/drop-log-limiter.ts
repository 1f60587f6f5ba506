/**
 * Rate-limits log lines about drops, because remote clients can cause thousands of them. The first drops are logged
 * individually with their source. The rest are summarized once a minute.
 */
import { DROPS } from '../../core/drop-reasons.js';
import type { Log } from '../../core/ports.js';
import { TokenBucket } from '../../core/util/token-bucket.js';

/** Burst size and refill rate of individual log lines, per drop reason. */
const NAMED_AT_ONCE = 10;
const NAMED_PER_SECOND = 1 / 30;
const SUM_AGAIN_MS = 60_000;
/** A source is logged individually at most once in this period, so that other sources get a line too. */
const NAMES_KEPT_MS = 3_600_000;

interface Told {
  /** Number of drops already logged, individually or in a summary. */
  count: number;
  summedAt: number;
  readonly lines: TokenBucket;
  readonly named: Set<string>;
  namesSince: number;
}

export class DropLogLimiter {
  private readonly reasons = new Map<string, Told>();

  /** Returns true if this drop may be logged individually. */
  mayName(reason: string, whose: string): boolean {
    const told = this.toldOf(reason);
    const now = performance.now();
    if (now - told.namesSince >= NAMES_KEPT_MS) {
      told.named.clear();
      told.namesSince = now;
    }
    if (told.named.has(whose) || told.lines.take(now) > 0) return false;
    told.named.add(whose);
    told.count++;
    return true;
  }

  /** Logs a summary of the drops that have not been logged yet, given the totals by reason. */
  lookAt(sums: ReadonlyMap<string, number>, log: Log): void {
    const now = performance.now();
    for (const [reason, sum] of sums) {
      const { what = 'data was dropped', cure, routine = false } = DROPS[reason] ?? {};
      const told = this.toldOf(reason);
      const count = sum - told.count;
      if (count <= 0 || routine || now - told.summedAt < SUM_AGAIN_MS) continue;
      told.count = sum;
      told.summedAt = now;
      log.warn(what, { event: 'limit', reason, count, cure });
    }
  }

  private toldOf(reason: string): Told {
    let told = this.reasons.get(reason);
    if (told === undefined) {
      const now = performance.now();
      const lines = new TokenBucket(NAMED_PER_SECOND, NAMED_AT_ONCE, now);
      told = { count: 0, summedAt: Number.NEGATIVE_INFINITY, lines, named: new Set(), namesSince: now };
      this.reasons.set(reason, told);
    }
    return told;
  }
}
