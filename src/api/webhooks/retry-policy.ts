/**
 * The retry policy of a webhook consumer on one node. A status does not show whether the message or the endpoint is at
 * fault, so the policy compares the results of different messages. See docs/internals/consumers.md.
 */

import type { Clock, Random } from '../../core/ports.js';
import { exponentialBackoff } from '../../core/util/backoff.js';
import { LinkedMap } from '../../core/util/linked-map.js';
import { type DeliveryFailure, GONE } from './endpoint.js';

const NEVER = Number.NEGATIVE_INFINITY;
const MAX_REMEMBERED = 20_000;
/** After this many failures in a row, an earlier success no longer shows that the endpoint works. */
const OUTAGE_FAILURES = 16;

/** The interval between requests starts at 1 ms, and takes effect once failures have raised it to the minimum. */
const INTERVAL = { growth: 1.3, minMs: 5, maxMs: 1000, maxRetryAfterMs: 10_000 };
/** Under a rate limit, these factors balance at one refusal for about three successes. */
const RATE_LIMIT = { statuses: [429, 503], growth: 2, decay: 0.8, pacedMs: 10_000, suspectedMs: 30_000 };
/** The interval for an endpoint that is gone, and the longest that a rate limit's `Retry-After` stops all requests. */
const SUSPENSION_MS = 60_000;
const GONE_MESSAGES = 3;
/** The delay of a failed message. */
const DELAY = { minMs: 1000, maxMs: 600_000, maxUncountedMs: 30_000 };
const JITTER = 0.25;

export interface Attempt {
  readonly id: string;
  /** The number of attempts that the message has used up, plus one. */
  readonly attempts: number;
  readonly sentAt: number;
}

export interface Verdict {
  readonly countsAttempt: boolean;
  /** The time until the message's next delivery. */
  readonly delayMs: number;
}

interface FailedMessage {
  readonly firstFailedAt: number;
  /** True if the last status was one that rate limiters use. */
  readonly mayBeThrottled: boolean;
}

/** The failures since the last success. */
class Streak {
  failures = 0;
  /** The first few messages. */
  readonly ids = new Set<string>();
  hasNewMessage = false;
  isAllGone = true;
  /** The time of the first failure, or of the last one that may not have reached the endpoint. */
  since = NEVER;
  /** The end of the last `Retry-After` in an outage. */
  retriesAt = NEVER;
}

export class RetryPolicy {
  private readonly failedMessages = new LinkedMap<string, FailedMessage>(MAX_REMEMBERED);
  private streak = new Streak();
  private intervalMs = 1;
  private intervalJitter = 1;
  private lastSentAt = NEVER;
  private pausedUntil = NEVER;
  private succeededAt = NEVER;
  /** When the latest message that succeeded on its first try was sent. */
  private provenAt = NEVER;
  /** When a message last succeeded after a failure, and the same after a status of rate limiters. */
  private recoveredAt = NEVER;
  private throttledAt = NEVER;

  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly random: Pick<Random, 'fraction'>,
    private readonly graceMs: number,
  ) {}

  get failuresInARow(): number {
    return this.streak.failures;
  }

  /** True if the endpoint responds to all messages with 410. */
  get isGone(): boolean {
    const { isAllGone, ids } = this.streak;
    return isAllGone && ids.size >= GONE_MESSAGES && this.clock.now() - this.succeededAt >= SUSPENSION_MS;
  }

  /** True while messages must be sent one by one, each no earlier than `notBefore`. */
  get isPaced(): boolean {
    return this.intervalMs >= INTERVAL.minMs || this.isGone;
  }

  /** False while the endpoint has asked for a pause. Probes continue, because bad messages may have caused the request. */
  get allowsRetries(): boolean {
    return this.clock.now() >= this.streak.retriesAt;
  }

  get notBefore(): number {
    const intervalMs = this.isGone ? SUSPENSION_MS : this.isPaced ? this.intervalMs : 0;
    return Math.max(this.pausedUntil, this.lastSentAt + intervalMs * this.intervalJitter);
  }

  begin(id: string, attempts: number): Attempt {
    this.lastSentAt = this.clock.now();
    this.intervalJitter = this.jitter();
    return { id, attempts, sentAt: this.lastSentAt };
  }

  succeeded({ id, sentAt }: Attempt): void {
    const now = this.clock.now();
    const earlier = this.failedMessages.get(id);
    this.failedMessages.delete(id);
    if (earlier === undefined) this.provenAt = Math.max(this.provenAt, sentAt);
    else this.recoveredAt = now;
    if (earlier?.mayBeThrottled) this.throttledAt = now;
    this.succeededAt = now;
    this.streak = new Streak();
    this.intervalMs = this.isRateLimited
      ? Math.max(1, Math.min(INTERVAL.maxMs, this.intervalMs) * RATE_LIMIT.decay)
      : 1;
  }

  failed({ id, attempts }: Attempt, failure: DeliveryFailure): Verdict {
    const { streak } = this;
    const { status = 0, retryAfterMs = 0, isUnreachable } = failure;
    const now = this.clock.now();
    const earlier = this.failedMessages.get(id);
    const isNew = earlier === undefined && attempts === 1;
    const message = {
      firstFailedAt: earlier?.firstFailedAt ?? now,
      mayBeThrottled: RATE_LIMIT.statuses.includes(status),
    };
    this.failedMessages.set(id, message);
    if (streak.failures++ === 0 || isUnreachable || failure.mayBeFromProxy) streak.since = now;
    if (streak.ids.size < GONE_MESSAGES) streak.ids.add(id);
    streak.hasNewMessage ||= isNew;
    streak.isAllGone &&= status === GONE;
    if (streak.failures > OUTAGE_FAILURES) streak.retriesAt = now + retryAfterMs;
    this.slowDown(message, isNew, retryAfterMs);

    const countsAttempt = !isUnreachable && this.isAtFault(message, attempts);
    const backoffMs = exponentialBackoff(attempts, DELAY.minMs, DELAY.maxMs);
    const waitMs = countsAttempt ? 0 : Math.min(DELAY.maxUncountedMs, (now - message.firstFailedAt) / 2);
    return { countsAttempt, delayMs: Math.ceil(Math.max(retryAfterMs, backoffMs, waitMs) * this.jitter()) };
  }

  /**
   * Resets the series of failed messages. Call it if the pool has only one message left, because the failures of
   * messages that are gone no longer indicate an outage.
   */
  forgetOthers(): void {
    const { streak } = this;
    if (streak.ids.size <= 1) return;
    streak.ids.clear();
    streak.since = this.clock.now();
  }

  /** A rate limit differs from bad messages in that the refused messages succeed later. */
  private get isRateLimited(): boolean {
    return this.clock.now() - this.throttledAt < RATE_LIMIT.pacedMs;
  }

  /** A message that has failed before is weak evidence about the endpoint, so it cannot stop the others for long. */
  private slowDown({ mayBeThrottled }: FailedMessage, isNew: boolean, retryAfterMs: number): void {
    const isThrottled = mayBeThrottled && isNew && this.isRateLimited;
    const maxMs = Math.max(INTERVAL.maxMs, isNew ? Math.min(retryAfterMs, INTERVAL.maxRetryAfterMs) : 0);
    this.intervalMs = Math.min(maxMs, this.intervalMs * (isThrottled ? RATE_LIMIT.growth : INTERVAL.growth));
    if (isThrottled) this.pausedUntil = this.clock.now() + Math.min(retryAfterMs, SUSPENSION_MS);
  }

  private isAtFault({ firstFailedAt, mayBeThrottled }: FailedMessage, attempts: number): boolean {
    const { streak } = this;
    const now = this.clock.now();
    const isOvertaken = attempts > 1 || this.provenAt > firstFailedAt;
    // Without recent successes, time decides. Other failed messages have recovered if this one failed in an outage.
    if (now - streak.since >= this.graceMs)
      return streak.ids.size === 1 || (isOvertaken && this.recoveredAt < firstFailedAt);
    if (mayBeThrottled && now - Math.max(firstFailedAt, this.throttledAt) < RATE_LIMIT.suspectedMs) return false;
    return isOvertaken && !streak.hasNewMessage && streak.failures <= OUTAGE_FAILURES;
  }

  private jitter(): number {
    return 1 + JITTER * this.random.fraction();
  }
}
