/**
 * Decides whether a failed request of a webhook consumer is the fault of its message or of the endpoint. Only the former
 * uses up an attempt, so that an outage does not turn the backlog into dead letters.
 */
import type { Clock } from '../../core/ports.js';
import { setBounded } from '../../core/util/bounded-map.js';
import type { DeliveryFailure } from './endpoint.js';

const UNAVAILABLE = [429, 502, 503];
/** A proxy without a route, or a backend with the wrong secret, gives these responses to every message. */
const MISCONFIGURED = [401, 403, 404, 405];
/** The endpoint counts as down once this many different messages have failed without a success between them. */
const OUTAGE_MESSAGES = 3;
const MAX_REMEMBERED = 10_000;
const PROBE_EVERY_MS = 1000;
const MIN_DELAY_MS = 1000;
const MAX_DELAY_MS = 600_000;
const MAX_UNAVAILABLE_DELAY_MS = 30_000;

export interface Verdict {
  readonly countsAttempt: boolean;
  /** The time until the message's next delivery. */
  readonly delayMs: number;
}

export class WebhookHealth {
  /** True while the endpoint receives only one message at a time, as a probe. */
  isDown = false;
  /** The earliest time for the next request. */
  notBefore = Number.NEGATIVE_INFINITY;
  private successes = 0;
  /** The value of `successes` at the last failure of each message. */
  private readonly failedAfter = new Map<string, number>();
  /** The number of different messages that have failed since the last success, and the time of the first failure. */
  private failing = { messages: 0, since: 0 };

  constructor(private readonly clock: Pick<Clock, 'now'>) {}

  succeeded(id: string): void {
    this.successes++;
    this.failing.messages = 0;
    this.isDown = false;
    this.failedAfter.delete(id);
  }

  failed(id: string, attempts: number, { status, isTimeout, retryAfterMs = 0 }: DeliveryFailure): Verdict {
    const { failing } = this;
    const now = this.clock.now();
    const before = this.failedAfter.get(id);
    const isUnavailable = status === undefined ? !isTimeout : UNAVAILABLE.includes(status);
    const isMisconfigured = status !== undefined && (status < 400 || MISCONFIGURED.includes(status));
    const backoffMs = Math.min(MAX_DELAY_MS, MIN_DELAY_MS * 2 ** (attempts - 1));
    const counted = { countsAttempt: true, delayMs: Math.max(retryAfterMs, backoffMs) };
    setBounded(this.failedAfter, id, this.successes, MAX_REMEMBERED);
    // The endpoint has accepted another message between two failures of this one.
    if (!isUnavailable && before !== undefined && before < this.successes) return counted;
    if (failing.messages === 0) failing.since = now;
    if (before !== this.successes || failing.messages === 0) failing.messages++;
    this.isDown = isUnavailable || failing.messages >= OUTAGE_MESSAGES;
    if (!this.isDown && !isMisconfigured) return counted;
    if (this.isDown) this.notBefore = Math.max(this.notBefore, now + Math.max(retryAfterMs, PROBE_EVERY_MS));
    // The delay grows with the outage, so that the probes get past a series of bad messages.
    const delayMs = Math.min(
      isUnavailable ? MAX_UNAVAILABLE_DELAY_MS : MAX_DELAY_MS,
      2 * PROBE_EVERY_MS + (now - failing.since) / 2,
    );
    return { countsAttempt: false, delayMs: Math.max(retryAfterMs, Math.round(delayMs)) };
  }
}
