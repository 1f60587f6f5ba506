/**
 * How long one member stays suspected before it is declared dead. Starts long and shortens with each independent accuser
 * (Lifeguard, section IV-B): alone, a node doubts itself; confirmed by others, it does not. A judge: pass the time, get the
 * moment. membership.ts keeps one per suspected member and sets the timer.
 */
import type { Cancel, Clock } from '../ports.js';
import type { Timings } from './timing-profiles.js';

export class Suspicion {
  private readonly accusers = new Set<string>();
  private readonly shortestMs: number;
  private readonly longestMs: number;
  /** Accusers beyond the first that bring the time down to the shortest. */
  private readonly enough: number;
  private refusedUntil = Number.POSITIVE_INFINITY;

  constructor(
    timings: Timings,
    members: number,
    accuser: string,
    private readonly since: number,
  ) {
    const scale = Math.max(1, Math.log10(Math.max(1, members)));
    this.shortestMs = timings.suspicionMultiplier * scale * timings.probeIntervalMs;
    this.longestMs = this.shortestMs * timings.suspicionMaxFactor;
    // Neither the suspect nor the first accuser can confirm, so a small mesh asks for fewer.
    this.enough = Math.max(0, Math.min(timings.suspicionMultiplier - 2, members - 2));
    this.accusers.add(accuser);
  }

  /** True when this accuser is new and still counts, so that it is worth telling others. */
  confirm(accuser: string): boolean {
    if (accuser === '' || this.accusers.has(accuser) || this.accusers.size > this.enough) return false;
    this.accusers.add(accuser);
    return true;
  }

  /** The suspect's host refused a connection: nobody listens there. Dead at `deadline` unless somebody still reaches it. */
  refused(deadline: number): void {
    this.refusedUntil = Math.min(this.refusedUntil, deadline);
  }

  get isRefused(): boolean {
    return this.refusedUntil !== Number.POSITIVE_INFINITY;
  }

  /** Somebody reached it after all: back to the ordinary time. */
  reached(): void {
    this.refusedUntil = Number.POSITIVE_INFINITY;
  }

  /** The moment at which the suspect is dead. */
  deadline(): number {
    const confirmations = this.accusers.size - 1;
    const done = this.enough === 0 ? 1 : Math.log(confirmations + 1) / Math.log(this.enough + 1);
    const ordinary = this.since + Math.max(this.shortestMs, this.longestMs - (this.longestMs - this.shortestMs) * done);
    return Math.min(ordinary, this.refusedUntil);
  }
}

interface Case {
  readonly suspicion: Suspicion;
  cancel: Cancel;
}

/** The members under suspicion, each with its clock: who accuses them, and when they are dead. The judging is suspicion.ts. */
export class SuspicionTimers {
  private readonly cases = new Map<string, Case>();

  /** `expired` is called when a member's time in suspicion is over; `refused`: its host says that nobody listens there. */
  constructor(
    private readonly timings: Timings,
    private readonly clock: Clock,
    private readonly expired: (nodeId: string, refused: boolean) => void,
  ) {}

  /** Begins a suspicion anew, in a mesh of so many members. */
  open(nodeId: string, accuser: string, members: number): void {
    this.close(nodeId);
    const suspicion = new Suspicion(this.timings, members, accuser, this.clock.now());
    const opened = { suspicion, cancel: () => {} };
    this.cases.set(nodeId, opened);
    this.arm(nodeId, opened, this.msLeft(suspicion));
  }

  /** True when this accuser is a new one, worth telling others. */
  confirm(nodeId: string, accuser: string): boolean {
    const open = this.cases.get(nodeId);
    if (open === undefined || !open.suspicion.confirm(accuser)) return false;
    this.arm(nodeId, open, this.msLeft(open.suspicion));
    return true;
  }

  /** Its host says that nobody listens there. */
  refused(nodeId: string): void {
    const open = this.cases.get(nodeId);
    if (open === undefined) return;
    open.suspicion.refused(this.clock.now() + this.timings.refusedMs);
    this.arm(nodeId, open, this.msLeft(open.suspicion));
  }

  /** Somebody reaches it, so a refusal proves nothing; only the member itself ends the suspicion. */
  reached(nodeId: string): void {
    const open = this.cases.get(nodeId);
    if (open === undefined) return;
    open.suspicion.reached();
    this.arm(nodeId, open, this.msLeft(open.suspicion));
  }

  close(nodeId: string): void {
    this.cases.get(nodeId)?.cancel();
    this.cases.delete(nodeId);
  }

  closeAll(): void {
    for (const nodeId of [...this.cases.keys()]) this.close(nodeId);
  }

  private msLeft(suspicion: Suspicion): number {
    return Math.max(0, suspicion.deadline() - this.clock.now());
  }

  /**
   * A timer that fires far behind its time means that this process stood still (SIGSTOP, a long garbage collection): the
   * suspect's answers may lie unread, so it gets one probe interval more.
   */
  private arm(nodeId: string, open: Case, ms: number): void {
    open.cancel();
    const due = this.clock.now() + ms;
    open.cancel = this.clock.after(ms, () => {
      if (this.clock.now() - due >= this.timings.probeTimeoutMs)
        return this.arm(nodeId, open, this.timings.probeIntervalMs);
      this.cases.delete(nodeId);
      this.expired(nodeId, open.suspicion.isRefused);
    });
  }
}
