/**
 * Whom to dial, and when: members without a session, seeds while this node joins or is alone, and now and then a dead member
 * or a seed, so that partitions heal. Both sides of a pair dial, the lower node id at once and the other one a little later: the
 * way may be open from one side only, and only a dial shows that nobody listens there any more (membership.ts linkLost).
 */
import type { Tuning } from '../mesh-options.js';
import type { Clock, Random } from '../ports.js';

export interface DialerDeps {
  readonly clock: Clock;
  readonly random: Random;
  /** This address is worth another dial: a member without session, or a seed that is still needed. */
  wanted(address: string): boolean;
  isDialing(address: string): boolean;
  dial(address: string): void;
  /** Addresses that may lead to another part of a split mesh. */
  strays(): readonly string[];
}

/** Dials of one address that had no success, and whether another is under way. */
interface Tries {
  failures: number;
  /** Why the last one failed; empty when none has. */
  why: string;
  scheduled: boolean;
  /** Dials that were asked for although nobody there is a member yet. */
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

  /** Dials now, or in `delayMs`, and goes on with growing pauses while the address is wanted. */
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

  /** Dials once although nobody there is a member: it may be another part of a split mesh, or another mesh. */
  tryOnce(address: string): void {
    this.triesOf(address).favours = 1;
    this.want(address);
  }

  /** A dial ended; a success is forgotten at once. */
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

  /** Why the last dial of that address failed; null when none has. */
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
