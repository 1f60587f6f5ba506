/** Limits the time for connecting, so that the call has time left for another address. */
import type { LumeshError } from './error.js';

/** This leaves time for one retransmission, which TCP sends after a second. */
const CONNECT_SECONDS = 1.5;
/** An attempt does not end early if less time than this would remain for the next one. */
const MIN_REMAINING_SECONDS = 0.4;

export class Failover {
  /** The number of consecutive attempts that reached no node. */
  private unanswered: number;

  constructor(
    private readonly addressCount: number,
    private failures = 0,
  ) {
    this.unanswered = failures;
  }

  recordFailure({ code }: LumeshError): void {
    this.failures++;
    this.unanswered = code === 'timeout' || code === 'unreachable' ? this.unanswered + 1 : 0;
  }

  /** Returns no limit if all other addresses have just failed, so that a slow network still works. */
  connectSeconds(secondsLeft: number): number | undefined {
    if (this.unanswered >= this.addressCount - 1) return undefined;
    // The limit grows with each round, in case a slow address is the only one that accepts the call.
    const round = 1 + Math.floor(this.failures / this.addressCount);
    const seconds = Math.min(CONNECT_SECONDS * round, secondsLeft / 2);
    return secondsLeft - seconds >= MIN_REMAINING_SECONDS ? seconds : undefined;
  }
}
