/** Decides when an attempt ends early, so that the call has time left for another address. */
import type { LumeshError } from './error.js';

/** This leaves time for one retransmission, which TCP sends after a second. */
const CONNECT_SECONDS = 1.5;
/** A healthy node can wait two seconds for another node before it responds. */
const MIN_RESPONSE_SECONDS = 2.5;
/** An attempt does not end early if less time than this would remain for the next one. */
const MIN_REMAINING_SECONDS = 0.4;

export interface EarlyLimits {
  /** The time limit for opening a connection. */
  readonly connectSeconds?: number | undefined;
  /** The time limit for the first byte of the response. */
  readonly responseSeconds?: number | undefined;
}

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

  /** Returns no limits if all other addresses have just failed, so that a slow network still works. */
  limits(secondsLeft: number, canResend: boolean): EarlyLimits {
    if (this.unanswered >= this.addressCount - 1) return {};
    const ifTimeRemains = (seconds: number) => (secondsLeft - seconds >= MIN_REMAINING_SECONDS ? seconds : undefined);
    // The limit grows with each round, in case a slow address is the only one that accepts the call.
    const round = 1 + Math.floor(this.failures / this.addressCount);
    return {
      connectSeconds: ifTimeRemains(Math.min(CONNECT_SECONDS * round, secondsLeft / 2)),
      responseSeconds: canResend ? ifTimeRemains(Math.max(MIN_RESPONSE_SECONDS, secondsLeft / 2)) : undefined,
    };
  }
}
