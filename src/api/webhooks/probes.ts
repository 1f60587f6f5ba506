/**
 * Decides when a webhook consumer sends probes, and how many. A probe carries one of the newest untried messages, so good
 * messages can pass the failing ones before them. All other deliveries take the oldest messages.
 */
import type { Clock } from '../../core/ports.js';
import type { DeliveryFailure } from './endpoint.js';

/** After this many failures in a row, every other pull is for probes. */
const PROBE_AFTER_FAILURES = 3;
/** After a timeout, a share of `concurrency` is reserved for probes, for longer than the longest delay of a retry. */
const RESERVE = { share: 0.25, ms: 900_000 };
/** The rest of `concurrency` remains for the oldest messages, so that bad ones can use up their attempts. */
const MAX_WINDOW_SHARE = 0.75;

export class Probes {
  /** True if the next pull is for probes. */
  isDue = false;
  inFlight = 0;
  /** The number of concurrent probes. It grows while probes succeed and the oldest messages fail. */
  private window = 0;
  private isOldestFailing = false;
  private reservesUntil = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly concurrency: number,
  ) {}

  /** The number of free connections that only probes may use. */
  get reserved(): number {
    const afterTimeout = this.clock.now() < this.reservesUntil ? Math.ceil(this.concurrency * RESERVE.share) : 0;
    return Math.max(0, Math.min(this.concurrency - 1, Math.max(afterTimeout, this.window)) - this.inFlight);
  }

  /** The number of messages that a pull for probes asks for. */
  get wanted(): number {
    return Math.max(1, this.window - this.inFlight);
  }

  pulledOldest(): void {
    this.isDue ||= this.window > 0;
  }

  foundNoUntried(): void {
    this.window = 0;
  }

  /** Records the result of any delivery. */
  ended(isProbe: boolean, failure: DeliveryFailure | null, failuresInARow: number): void {
    if (failure?.isTimeout) this.reservesUntil = this.clock.now() + RESERVE.ms;
    if (!isProbe) {
      this.isOldestFailing = failure !== null;
      if (failure === null) this.window = 0;
      this.isDue ||= failuresInARow >= PROBE_AFTER_FAILURES;
    } else if (failure !== null) this.window = Math.floor(this.window / 2);
    else if (this.isOldestFailing && this.window < this.concurrency * MAX_WINDOW_SHARE) this.window++;
  }
}
