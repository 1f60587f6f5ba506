/**
 * What the log says of things that were given up. The first ones have a line each, with whose they were; of the others it says once a
 * minute how many there were, because strangers can cause thousands.
 */
import { DROPS } from '../../core/drop-reasons.js';
import type { Log } from '../../core/ports.js';
import { TokenBucket } from '../../core/util/token-bucket.js';

/** Lines of one reason that are written at once, and then per second. */
const NAMED_AT_ONCE = 10;
const NAMED_PER_SECOND = 1 / 30;
const SUM_AGAIN_MS = 60_000;
/** Who was named within so long is a number when it goes on, and leaves the lines to others. */
const NAMES_KEPT_MS = 3_600_000;

interface Told {
  /** Of the sum, those that the log has spoken of. */
  count: number;
  summedAt: number;
  readonly lines: TokenBucket;
  readonly named: Set<string>;
  namesSince: number;
}

export class DropLogLimiter {
  private readonly reasons = new Map<string, Told>();

  /** Whether one more line may name somebody. */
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

  /** Looks at the sums by reason, and tells what no line has named. */
  lookAt(sums: ReadonlyMap<string, number>, log: Log): void {
    const now = performance.now();
    for (const [reason, sum] of sums) {
      const { what = 'something was given up', cure, routine = false } = DROPS[reason] ?? {};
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
