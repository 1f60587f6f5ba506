/**
 * Adapts a client to overloaded nodes. A refusal or a new connection costs a node nearly as much as a publish, so excess
 * calls must wait in the client, and a call must not be sent if its response would come too late.
 */
import type { LumeshError } from './error.js';

/** A node that responds faster has CPU time left, even if it refuses the calls for a busy channel. */
const SLOW_SECONDS = 0.5;
const MIN_LIMIT = 16;
/** For this long after a reduction, a slow response raises the limit by SLOW_GROWTH instead of 1. */
const CAUTION_SECONDS = 10;
const SLOW_GROWTH = 0.1;
/** The average covers about this many responses, so that one slow call does not end the waiting ones. */
const SAMPLES = 32;
/** A call that would finish this long before its deadline is always sent. */
const MAX_MARGIN_SECONDS = 5;

export class Congestion {
  /** The number of requests that may be in flight. It can have a fraction. */
  limit: number;
  private reducedAt = -Infinity;
  private averageSeconds = 0;

  constructor(private readonly maxInFlight: number) {
    this.limit = maxInFlight;
  }

  /** Records a finished attempt. The times are in seconds. */
  record(sentAt: number, now: number, error?: LumeshError): void {
    const isSlow = now - sentAt >= SLOW_SECONDS;
    // Only a network failure has a cause.
    const hasResponse = error?.cause === undefined;
    if (hasResponse) this.averageSeconds += (now - sentAt - this.averageSeconds) / SAMPLES;
    if (isSlow && error?.code === (hasResponse ? 'overloaded' : 'timeout')) {
      // Attempts that fail together, as on a frozen node, reduce the limit only once.
      if (sentAt < this.reducedAt) return;
      this.reducedAt = now;
      this.limit = Math.max(this.limit / 2, MIN_LIMIT);
    } else if (hasResponse) this.limit += isSlow && now - this.reducedAt < CAUTION_SECONDS ? SLOW_GROWTH : 1;
    this.limit = Math.min(this.limit, this.maxInFlight);
  }

  /** Returns the time that a call must have left after it has waited for a slot. */
  neededSeconds(timeoutSeconds: number): number {
    return Math.min(3 * this.averageSeconds, this.averageSeconds + MAX_MARGIN_SECONDS, timeoutSeconds / 3);
  }
}
