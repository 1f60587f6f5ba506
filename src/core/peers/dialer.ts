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
  strays(): readonly string[];
}

/** The retry state of one address. */
interface Tries {
  failures: number;
  /** The cause of the last failure, or an empty string if no dial has failed. */
  why: string;
  scheduled: boolean;
  /** The number of dials to make even if the address is not wanted. */
  favours: number;
}

export class Dialer {
  private readonly tries = new Map<string, Tries>();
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
    const tries = this.triesOf(address);
    if (tries.scheduled || this.deps.isDialing(address)) return;
    if (delayMs <= 0) return this.go(address, tries);
    tries.scheduled = true;
    this.deps.clock.after(delayMs, () => {
      tries.scheduled = false;
      this.go(address, tries);
    });
  }

  /**
   * Dials an address once even though it belongs to no member. It may lead to the other side of a partition or to
   * another mesh.
   */
  tryOnce(address: string): void {
    this.triesOf(address).favours = 1;
    this.want(address);
  }

  /** Records the result of a dial. A success resets the backoff. */
  ended(address: string, success: boolean, why: string): void {
    const tries = this.triesOf(address);
    if (success) {
      this.tries.delete(address);
      return;
    }
    tries.failures++;
    tries.why = why;
    if (tries.favours > 0) tries.favours--;
    if (tries.favours === 0 && !this.deps.wanted(address)) {
      this.tries.delete(address);
      return;
    }
    const pause = Math.min(this.limits.redialMaxMs, this.limits.redialMinMs * 2 ** (tries.failures - 1));
    this.want(address, pause * (0.75 + this.deps.random.fraction() / 2));
  }

  /** Returns the cause of the last failed dial to the address, or null if none has failed. */
  failureAt(address: string): string | null {
    return this.tries.get(address)?.why || null;
  }

  private triesOf(address: string): Tries {
    let tries = this.tries.get(address);
    if (tries === undefined) {
      tries = { failures: 0, why: '', scheduled: false, favours: 0 };
      this.tries.set(address, tries);
    }
    return tries;
  }

  private go(address: string, tries: Tries): void {
    if (this.stopped || this.deps.isDialing(address)) return;
    if (tries.favours === 0 && !this.deps.wanted(address)) {
      this.tries.delete(address);
      return;
    }
    this.deps.dial(address);
  }

  private heal(): void {
    if (this.stopped) return;
    this.deps.clock.after(this.limits.healMs, () => this.heal());
    const strays = this.deps.strays();
    if (strays.length === 0) return;
    const address = strays[Math.floor(this.deps.random.fraction() * strays.length)];
    this.tryOnce(address);
  }
}
