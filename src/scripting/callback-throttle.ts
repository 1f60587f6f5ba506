/**
 * Limits the time that callbacks take in one event-loop iteration (a tick), so that a flooding client cannot delay
 * membership, health checks or other clients. A connection's first few messages in a tick run immediately. More run
 * while the tick has time left and the connection is within its share. The rest wait in a round-robin run queue, which
 * gets 1/16 of the time on a busy node and nearly all of it on an otherwise idle one.
 */
import type { ConnectionState } from './connection-state.js';

export interface PaceLimits {
  /** Maximum number of callbacks for one connection in one tick. */
  readonly share: number;
  /** This many callbacks per connection may start even after the tick's time is up, within a fixed grace period. */
  readonly few: number;
  /** Time per tick during which new events are handled immediately. */
  readonly atOnceMs: number;
}

export const PACE: PaceLimits = { share: 256, few: 16, atOnceMs: 10 };
/** The grace period by which a tick may overrun for each connection's first few callbacks. */
const FEW_MS = 40;
/** Maximum number of callbacks for one connection in one pass over the run queue. */
const ROUND = 32;
/** The run queue earns this fraction of the time that other work takes, and runs once it has earned a minimum slice. */
const PART = 1 / 16;
const LEAST_MS = 0.25;
/**
 * If less time than this passes between two passes over the run queue, the node is otherwise idle and the slice
 * doubles.
 */
const NOBODY_MS = 0.05;
const MOST_MS = 5;
/** The clock is read only once per this many callbacks, because reading it is costly relative to a small callback. */
const LOOK_EVERY = 8;

export class CallbackThrottle {
  private turn = 0;
  /** True while the run queue is being served. */
  private inLine = false;
  private share = 0;
  /** The first flag is set when the tick's time is up, and the second when the grace period is also over. */
  private over = false;
  private allOver = false;
  private until = 0;
  private started = 0;
  private line: ConnectionState[] = [];
  private scheduled = false;
  /** When the run queue was last checked, the time it has earned, and its next slice if the node is otherwise idle. */
  private lookedAt = 0;
  private credit = 0;
  private aloneMs = LEAST_MS;

  constructor(
    /** Runs a connection's queued events for as long as the throttle allows. */
    private readonly run: (state: ConnectionState) => void,
    private readonly limits: PaceLimits,
    private readonly now: () => number = () => performance.now(),
  ) {}

  /** Counts a callback for the connection and returns true if it may start now. */
  may(state: ConnectionState): boolean {
    if (state.inLine) return false;
    const { few } = this.limits;
    this.schedule();
    if (state.turn !== this.turn) {
      // A connection that was busy in its previous tick gets a small immediate share in this one.
      state.share = state.used > few ? Math.min(few, this.share) : this.share;
      state.turn = this.turn;
      state.used = 0;
    }
    if (++state.used > (this.inLine ? ROUND : state.share)) return false;
    if (++this.started % LOOK_EVERY === 0) {
      const late = this.now() - this.until;
      this.over = late > 0;
      this.allOver = late > FEW_MS;
    }
    return state.used > few || this.inLine ? !this.over : !this.allOver;
  }

  /** Appends a connection with queued events to the run queue. */
  queue(state: ConnectionState): void {
    if (state.inLine) return;
    state.inLine = true;
    this.line.push(state);
    this.schedule();
  }

  /** Starts a tick if none is in progress. */
  private schedule(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    this.begin(this.limits.share, this.limits.atOnceMs);
    setImmediate(this.end);
  }

  private begin(share: number, ms: number): void {
    this.turn++;
    this.inLine = false;
    this.share = share;
    this.over = false;
    this.allOver = false;
    this.until = this.now() + ms;
  }

  /** Ends the tick after its input has been read, and gives the run queue its time slice. */
  private readonly end = (): void => {
    if (this.line.length === 0) {
      this.scheduled = false;
      return;
    }
    const began = this.now();
    const others = began - this.lookedAt;
    this.lookedAt = began;
    if (others < NOBODY_MS) {
      this.credit = this.aloneMs;
      this.aloneMs = Math.min(MOST_MS, this.aloneMs * 2);
    } else {
      this.credit = Math.min(MOST_MS, this.credit + others * PART);
      this.aloneMs = LEAST_MS;
    }
    if (this.credit >= LEAST_MS) this.serve(began);
    this.scheduled = false;
    this.schedule();
  };

  private serve(began: number): void {
    const { line } = this;
    const until = began + this.credit;
    let next = 0;
    // Connections that still have events rejoin the queue behind those that were not served.
    this.line = [];
    let now = began;
    do {
      const state = line[next++];
      state.inLine = false;
      this.begin(ROUND, until - now);
      this.inLine = true;
      this.run(state);
      now = this.now();
    } while (next < line.length && now < until);
    this.line = [...line.slice(next), ...this.line];
    this.lookedAt = now;
    // An overrun is deducted from the next slice. The debt is capped so that one slow callback cannot stall the queue
    // for seconds.
    this.credit = Math.max(-MOST_MS, this.credit - (now - began));
  }
}
