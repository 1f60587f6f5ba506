/**
 * Computes when a suspect is declared dead. The timeout starts at its maximum and shrinks with each independent
 * confirmation (Lifeguard, section IV-B).
 */
import type { Cancel, Clock } from '../ports.js';
import type { Timings } from './timing-profiles.js';

export class Suspicion {
  private readonly accusers = new Set<string>();
  private readonly minMs: number;
  private readonly maxMs: number;
  /** The number of confirmations that reduce the timeout to its minimum. */
  private readonly expectedConfirmations: number;
  private refusedUntil = Number.POSITIVE_INFINITY;
  /** Extends the normal timeout of a suspicion that began before a probe could fail. */
  extraMs = 0;

  constructor(
    timings: Timings,
    members: number,
    accuser: string,
    private readonly since: number,
  ) {
    const scale = Math.max(1, Math.log10(Math.max(1, members)));
    this.minMs = timings.suspicionMultiplier * scale * timings.probeIntervalMs;
    this.maxMs = this.minMs * timings.suspicionMaxFactor;
    // Neither the suspect nor the first accuser can confirm, so a small mesh expects fewer confirmations.
    this.expectedConfirmations = Math.max(0, Math.min(timings.suspicionMultiplier - 2, members - 2));
    this.accusers.add(accuser);
  }

  /**
   * Records a confirmation. Returns true if it is new and shortens the timeout, in which case it should be gossiped.
   */
  confirm(accuser: string): boolean {
    if (accuser === '' || this.accusers.has(accuser) || this.accusers.size > this.expectedConfirmations) return false;
    this.accusers.add(accuser);
    return true;
  }

  /** Records a refused connection. The suspect is declared dead at `deadline` unless a member reaches it. */
  refused(deadline: number): void {
    this.refusedUntil = Math.min(this.refusedUntil, deadline);
  }

  get isRefused(): boolean {
    return this.refusedUntil !== Number.POSITIVE_INFINITY;
  }

  /** Restores the normal timeout, because a member has reached the suspect. */
  reached(): void {
    this.refusedUntil = Number.POSITIVE_INFINITY;
  }

  /** Returns the time at which the suspect is declared dead. */
  deadline(): number {
    const confirmations = this.accusers.size - 1;
    const progress =
      this.expectedConfirmations === 0 ? 1 : Math.log(confirmations + 1) / Math.log(this.expectedConfirmations + 1);
    const normalDeadline = this.since + Math.max(this.minMs, this.maxMs - (this.maxMs - this.minMs) * progress);
    return Math.min(normalDeadline + this.extraMs, this.refusedUntil);
  }
}

interface SuspicionTimer {
  readonly suspicion: Suspicion;
  cancel: Cancel;
}

/** Runs a Suspicion and its timer for each suspect. */
export class SuspicionTimers {
  private readonly timers = new Map<string, SuspicionTimer>();

  /**
   * `expired` is called when a suspicion times out. Its `refused` argument is true if the suspect's host refused a
   * connection.
   */
  constructor(
    private readonly timings: Timings,
    private readonly clock: Clock,
    private readonly expired: (nodeId: string, refused: boolean) => void,
  ) {}

  /** Starts or restarts a suspicion. `members` is the size of the mesh. */
  open(nodeId: string, accuser: string, members: number): void {
    this.close(nodeId);
    const suspicion = new Suspicion(this.timings, members, accuser, this.clock.now());
    const opened = { suspicion, cancel: () => {} };
    this.timers.set(nodeId, opened);
    this.arm(nodeId, opened, this.msLeft(suspicion));
  }

  /** Records a confirmation. Returns true if it should be gossiped. */
  confirm(nodeId: string, accuser: string): boolean {
    const open = this.timers.get(nodeId);
    if (open === undefined || !open.suspicion.confirm(accuser)) return false;
    this.arm(nodeId, open, this.msLeft(open.suspicion));
    return true;
  }

  /** Extends the timeout by `ms`. Repeated calls do not add up. */
  extend(nodeId: string, ms: number): void {
    const open = this.timers.get(nodeId);
    if (open === undefined) return;
    open.suspicion.extraMs = ms;
    this.arm(nodeId, open, this.msLeft(open.suspicion));
  }

  /** Shortens the timeout, because the suspect's host refused a connection. */
  refused(nodeId: string): void {
    const open = this.timers.get(nodeId);
    if (open === undefined) return;
    open.suspicion.refused(this.clock.now() + this.timings.refusedMs);
    this.arm(nodeId, open, this.msLeft(open.suspicion));
  }

  /** Cancels the effect of a refused connection. The suspicion continues until the member itself refutes it. */
  reached(nodeId: string): void {
    const open = this.timers.get(nodeId);
    if (open === undefined) return;
    open.suspicion.reached();
    this.arm(nodeId, open, this.msLeft(open.suspicion));
  }

  /** Returns true if the suspect has refused a connection, and no member has reached it since. */
  isRefused(nodeId: string): boolean {
    return this.timers.get(nodeId)?.suspicion.isRefused ?? false;
  }

  close(nodeId: string): void {
    this.timers.get(nodeId)?.cancel();
    this.timers.delete(nodeId);
  }

  closeAll(): void {
    for (const nodeId of [...this.timers.keys()]) this.close(nodeId);
  }

  private msLeft(suspicion: Suspicion): number {
    return Math.max(0, suspicion.deadline() - this.clock.now());
  }

  /**
   * Starts the timer. If it fires very late, this process was stalled (by SIGSTOP or garbage collection) and a
   * refutation may be unread, so the suspect gets one more probe interval.
   */
  private arm(nodeId: string, open: SuspicionTimer, ms: number): void {
    open.cancel();
    const due = this.clock.now() + ms;
    open.cancel = this.clock.after(ms, () => {
      if (this.clock.now() - due >= this.timings.probeTimeoutMs)
        return this.arm(nodeId, open, this.timings.probeIntervalMs);
      this.timers.delete(nodeId);
      this.expired(nodeId, open.suspicion.isRefused);
    });
  }
}
