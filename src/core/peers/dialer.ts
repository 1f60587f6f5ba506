/**
 * Schedules dials to members without a session, to seeds while this node is joining or alone, and periodically to a
 * dead member or a seed so that partitions heal. Both nodes of a pair dial: the lower node ID immediately and the other
 * after a delay. The network may allow connections in only one direction, and only a dial reveals that a port is closed
 * (see Membership.linkLost).
 *
 * First dials to new members are limited by a window. A node that is short of CPU would otherwise share it among all its
 * handshakes, so that none finishes before the timeout.
 */

import type { Tuning } from '../mesh-options.js';
import type { Clock, Random } from '../ports.js';
import { exponentialBackoff } from '../util/backoff.js';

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

/** The number of concurrent first dials at the start of a burst. Each one that ends within FAST_DIAL_MS adds one. */
const INITIAL_WINDOW = 2;
const FAST_DIAL_MS = 500;

/** The retry state of one address. */
interface RetryState {
  failures: number;
  /** The cause of the last failure, or an empty string if no dial has failed. */
  lastFailure: string;
  scheduled: boolean;
  /** The number of remaining dials to make even if `wanted` returns false for the address. */
  forcedDials: number;
  /** True until the first dial to a new member has started. */
  isFirst: boolean;
}

export class Dialer {
  private readonly retries = new Map<string, RetryState>();
  /** The start time of each first dial in progress. */
  private readonly firstDials = new Map<string, number>();
  /** The addresses whose first dial waits for room in the window. */
  private readonly queued: string[] = [];
  private window = INITIAL_WINDOW;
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

  /** Like `want`, for a member that has never had a session. The first dial also waits for room in the window. */
  wantNew(address: string, delayMs: number): void {
    if (!this.retries.has(address)) this.retryStateOf(address).isFirst = true;
    this.want(address, delayMs);
  }

  /**
   * Dials an address once even though it belongs to no member. It may lead to the other side of a partition or to
   * another mesh.
   */
  tryOnce(address: string): void {
    this.retryStateOf(address).forcedDials = 1;
    this.want(address);
  }

  /** Like `tryOnce`, but does not wait for the backoff after an earlier failure. */
  tryNow(address: string): void {
    if (!this.stopped && !this.deps.isDialing(address)) this.deps.dial(address);
  }

  /** Records the result of a dial. A success resets the backoff. */
  ended(address: string, success: boolean, cause: string): void {
    this.retryUnlessDone(address, success, cause);
    const startedAt = this.firstDials.get(address);
    if (startedAt === undefined) return;
    this.firstDials.delete(address);
    if (this.deps.clock.now() - startedAt < FAST_DIAL_MS) this.window++;
    this.dialQueued();
  }

  /** Fills the window in random order, so that the members do not all dial the same new node first. */
  private dialQueued(): void {
    while (this.queued.length > 0 && this.firstDials.size < this.window) {
      const [address] = this.queued.splice(Math.floor(this.deps.random.fraction() * this.queued.length), 1);
      const retries = this.retryStateOf(address);
      retries.scheduled = false;
      this.dialIfWanted(address, retries);
    }
    if (this.firstDials.size === 0) this.window = INITIAL_WINDOW;
  }

  private retryUnlessDone(address: string, success: boolean, cause: string): void {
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
    const delayMs = exponentialBackoff(retries.failures, this.limits.redialMinMs, this.limits.redialMaxMs);
    this.want(address, delayMs * (0.75 + this.deps.random.fraction() / 2));
  }

  /** Returns the cause of the last failed dial to the address, or null if none has failed. */
  failureAt(address: string): string | null {
    return this.retries.get(address)?.lastFailure || null;
  }

  private retryStateOf(address: string): RetryState {
    let retries = this.retries.get(address);
    if (retries === undefined) {
      retries = { failures: 0, lastFailure: '', scheduled: false, forcedDials: 0, isFirst: false };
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
    if (retries.isFirst) {
      if (this.firstDials.size >= this.window) {
        retries.scheduled = true;
        this.queued.push(address);
        return;
      }
      retries.isFirst = false;
      this.firstDials.set(address, this.deps.clock.now());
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
