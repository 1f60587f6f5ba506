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
/** The nodes count as overloaded for this long after a reduction. A first timeout is remembered for the same time. */
const OVERLOAD_SECONDS = 60;

export class Congestion {
  /** The number of requests that may be in flight. It can have a fraction. */
  limit: number;
  /** The number of slots in use. */
  inFlight = 0;
  /** When the latest attempt that succeeded quickly was sent. */
  private fastSentAt = -Infinity;
  private reducedAt = -Infinity;
  private firstTimeoutAt = -Infinity;
  private averageSeconds = 0;

  constructor(private readonly maxInFlight: number) {
    this.limit = maxInFlight;
  }

  /** Records a finished attempt that still holds its slot. The times are in seconds. */
  record(sentAt: number, now: number, error?: LumeshError): void {
    const isSlow = now - sentAt >= SLOW_SECONDS;
    // Only a network failure has a cause.
    const hasResponse = error?.cause === undefined;
    if (hasResponse) this.averageSeconds += (now - sentAt - this.averageSeconds) / SAMPLES;
    if (!isSlow && error === undefined) this.fastSentAt = Math.max(this.fastSentAt, sentAt);
    // A write that times out on a slow disk also has the code `overloaded`, but it is not marked as a refusal.
    const isRefusal = error?.code === 'overloaded' && error.executed === false;
    const isTimeout = !hasResponse && error?.code === 'timeout';
    if (isSlow && (isRefusal || isTimeout)) this.reduce(sentAt, now, isTimeout);
    else if (hasResponse) this.limit += isSlow && now - this.reducedAt < CAUTION_SECONDS ? SLOW_GROWTH : 1;
    this.limit = Math.min(this.limit, this.maxInFlight);
  }

  /** Returns the time that a call must have left after it has waited for a slot. */
  neededSeconds(timeoutSeconds: number, now: number): number {
    // On healthy nodes, a slow call does not predict the duration of the next one.
    if (!this.isOverloaded(now)) return 0;
    return Math.min(3 * this.averageSeconds, this.averageSeconds + MAX_MARGIN_SECONDS, timeoutSeconds / 3);
  }

  /** Halves the limit after a slow refusal or a timeout, unless only one channel, disk or node may be slow. */
  private reduce(sentAt: number, now: number, isTimeout: boolean): void {
    // If a later call has succeeded quickly, the nodes have capacity, and a lower limit would only delay such calls.
    if (this.fastSentAt > sentAt) return;
    // A client with few calls in flight keeps its limit. Otherwise, those slow calls would soon hold every slot.
    if (this.inFlight <= this.limit / 2) return;
    if (isTimeout && now - this.firstTimeoutAt > OVERLOAD_SECONDS) this.firstTimeoutAt = now;
    // The first timeouts may come from one frozen node, so they show an overload only if a later attempt times out too.
    if (isTimeout && !this.isOverloaded(now) && sentAt < this.firstTimeoutAt) return;
    // Attempts that fail together reduce the limit only once.
    if (sentAt < this.reducedAt) return;
    this.reducedAt = now;
    this.limit = Math.max(this.limit / 2, MIN_LIMIT);
  }

  private isOverloaded(now: number): boolean {
    return now - this.reducedAt < OVERLOAD_SECONDS;
  }
}
