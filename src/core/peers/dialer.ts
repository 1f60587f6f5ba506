/**
 * Schedules dials to members without a session, to seeds while this node is joining or alone, and periodically to a
 * dead member or a seed so that partitions heal. Both nodes of a pair dial: the lower node ID immediately and the other
 * after a delay. The network may allow connections in only one direction, and only a dial reveals that a port is closed
 * (see Membership.linkLost).
 */
import type { Tuning } from '../mesh-options.js';
import type { Clock, Random } from '../ports.js';

export interface DialerDeps {
  readonly clock: Clock;
  readonly random: Random;
  /** Returns true if the address belongs to a member without a session or to a seed that is still needed. */
  wanted(address: string): boolean;
  isDialing(address: string): boolean;
  dial(address: string): void;
  /** Returns addresses that may lead to the other side of a partition. */
  reconnectCandidates(): readonly string[];
}

/** The retry state of one address. */
interface RetryState {
  failures: number;
  /** The cause of the last failure, or an empty string if no dial has failed. */
  lastFailure: string;
  scheduled: boolean;
  /** The number of remaining dials to make even if `wanted` returns false for the address. */
  forcedDials: number;
}

export class Dialer {
  private readonly retries = new Map<string, RetryState>();
  private stopped = false;

  constructor(
    private readonly limits: Pick<Tuning, 'redialMinMs' | 'redialMaxMs' | 'healMs'>,
    private readonly deps: DialerDeps,
  ) {}

  start(): void {
    this.deps.clock.after(this.limits.healMs * (0.5 + this.deps.random.fraction()), () => this.heal());
  }
  stop(): void {
    this.stopped = true;
  }

  /** Dials after `delayMs` and retries with exponential backoff while the address is wanted. */
  want(address: string, delayMs = 0): void {
    const retries = this.retryStateOf(address);
    if (retries.scheduled || this.deps.isDialing(address)) return;
    if (delayMs <= 0) return this.dialIfWanted(address, retries);
    retries.scheduled = true;
    this.deps.clock.after(delayMs, () => {
      retries.scheduled = false;
      this.dialIfWanted(address, retries);
    });
  }

  /**
   * Dials an address once even though it belongs to no member. It may lead to the other side of a partition or to
   * another mesh.
   */
  tryOnce(address: string): void {
    this.retryStateOf(address).forcedDials = 1;
    this.want(address);
  }

  /** Records the result of a dial. A success resets the backoff. */
  ended(address: string, success: boolean, cause: string): void {
    const retries = this.retryStateOf(address);
    if (success) {
      this.retries.delete(address);
      return;
    }
    retries.failures++;
    retries.lastFailure = cause;
    if (retries.forcedDials > 0) retries.forcedDials--;
    if (retries.forcedDials === 0 && !this.deps.wanted(address)) {
      this.retries.delete(address);
      return;
    }
    const delayMs = Math.min(this.limits.redialMaxMs, this.limits.redialMinMs * 2 ** (retries.failures - 1));
    this.want(address, delayMs * (0.75 + this.deps.random.fraction() / 2));
  }

  /** Returns the cause of the last failed dial to the address, or null if none has failed. */
  failureAt(address: string): string | null {
    return this.retries.get(address)?.lastFailure || null;
  }

  private retryStateOf(address: string): RetryState {
    let retries = this.retries.get(address);
    if (retries === undefined) {
      retries = { failures: 0, lastFailure: '', scheduled: false, forcedDials: 0 };
      this.retries.set(address, retries);
    }
    return retries;
  }

  private dialIfWanted(address: string, retries: RetryState): void {
    if (this.stopped || this.deps.isDialing(address)) return;
    if (retries.forcedDials === 0 && !this.deps.wanted(address)) {
      this.retries.delete(address);
      return;
    }
    this.deps.dial(address);
  }

  private heal(): void {
    if (this.stopped) return;
    this.deps.clock.after(this.limits.healMs, () => this.heal());
    const reconnectCandidates = this.deps.reconnectCandidates();
    if (reconnectCandidates.length === 0) return;
    const address = reconnectCandidates[Math.floor(this.deps.random.fraction() * reconnectCandidates.length)];
    this.tryOnce(address);
  }
}
