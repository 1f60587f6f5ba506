/**
 * Shares the event loop among connections. What comes of one is handled at once, for half a millisecond. Who has more to do than that
 * waits in line, which is served after all others in each turn of the loop: for a quarter of the time that they took, and twice as long
 * as the last time where nobody else came. So clients that wait for their answers hardly notice those that send faster than they can be
 * served and share what is left; and the node's membership and health go on in between.
 * What they publish is sent at the end of the turn; once that is enough for one, all of them wait.
 */
import { ENDLESS, type OutputThrottle } from '../core/ports.js';
import { InboundBudget, type InboundSource } from './inbound-budget.js';

/** A connection that has bytes to handle. */
export interface Schedulable {
  /** Handles a bounded piece of what has arrived, some microseconds of work; true when there is more. */
  runSlice(): boolean;
  /** Its share of this turn is over: what it has to write is written now. */
  endSlice(): void;
}

/** One connection's share. */
const SHARE_MS = 0.5;
/** In one turn of the event loop so much is handled at once, and so much of what had to wait for the turn. */
const TURN_MS = 5;
/** The line has this part of what the others take, however many they are, and never more than so much in one turn. */
const LINE_PART = 1 / 4;
const LINE_MS = 2;

export class FairScheduler {
  /** They have not had a share since their bytes came. */
  private readonly fresh = new Set<Schedulable>();
  /** They had one, and want more; in the order in which they get it. */
  private readonly line = new Set<Schedulable>();
  /** What was handled before the line has taken of this turn. */
  private spentMs = 0;
  /** The part of it that went to those that are not in line now. */
  private othersMs = 0;
  /** What the line had in the last one. */
  private lineMs = LINE_MS;
  private turnComes = false;
  private working: Schedulable | null = null;
  /** Who was handled at once last. */
  private latest: Schedulable | null = null;

  constructor(
    private readonly now: () => number,
    private readonly outflow: OutputThrottle = ENDLESS,
    private readonly unfinished = new InboundBudget(),
  ) {}

  /** Lets `busy` work: at once while this turn has time, else first of all in the next one; who had a share waits for the others. */
  wake(busy: Schedulable): void {
    if (busy === this.working || this.fresh.has(busy) || this.line.has(busy)) return;
    if (this.spentMs >= TURN_MS || this.outflow.isFull || this.working !== null) this.fresh.add(busy);
    else this.serveAtOnce(busy);
    this.nextTurn();
  }

  /** What comes of it is being handled. */
  isServing(busy: Schedulable): boolean {
    return busy === this.working;
  }

  /** It has so many bytes of a request that is not whole. */
  keeps(sender: InboundSource, bytes: number): void {
    this.unfinished.keeps(sender, bytes);
  }

  /** It is gone. */
  forget(busy: Schedulable): void {
    this.unfinished.forget(busy);
    if (busy === this.latest) this.latest = null;
    this.fresh.delete(busy);
    this.line.delete(busy);
  }

  /** Who comes again before anybody else has as long as the line: what it publishes leaves in fewer writes then (bench/PROFILE.md "N"). */
  private serveAtOnce(busy: Schedulable): void {
    const ms = this.share(busy, busy === this.latest ? LINE_MS : SHARE_MS);
    this.latest = busy;
    this.spentMs += ms;
    if (!this.line.has(busy)) this.othersMs += ms;
  }

  /** Returns how long it took. */
  private share(busy: Schedulable, ms: number): number {
    const start = this.now();
    let more: boolean;
    this.working = busy;
    do more = busy.runSlice();
    while (more && !this.outflow.isFull && this.now() - start < ms);
    this.working = null;
    busy.endSlice();
    if (more) this.line.add(busy);
    return this.now() - start;
  }

  private nextTurn(): void {
    if (this.turnComes) return;
    this.turnComes = true;
    if (this.outflow.isFull) this.outflow.whenFree(this.turn);
    else setImmediate(this.turn);
  }

  private readonly turn = (): void => {
    this.turnComes = false;
    // They have time of their own: else those that are handled at once could take all of it, turn after turn.
    this.spentMs = 0;
    for (const busy of this.fresh) {
      if (this.spentMs >= TURN_MS || this.outflow.isFull) break;
      this.fresh.delete(busy);
      this.serveAtOnce(busy);
    }
    this.serveLine();
    // What comes from here on, before the next turn, has time of its own.
    this.spentMs = 0;
    if (this.fresh.size + this.line.size > 0) this.nextTurn();
  };

  private serveLine(): void {
    this.lineMs = Math.min(LINE_MS, this.othersMs > 0 ? this.othersMs * LINE_PART : this.lineMs * 2);
    this.othersMs = 0;
    let left = this.lineMs;
    // Who has more to do goes to the end of the line, which this loop then comes to again.
    for (const busy of this.line) {
      this.line.delete(busy);
      left -= this.share(busy, left);
      if (left <= 0 || this.outflow.isFull) break;
    }
  }
}
