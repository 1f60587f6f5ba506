/**
 * How much of an event-loop turn callbacks may take, so that a client that floods does not hold up membership, health and
 * everybody else's messages. The first few messages of a connection in a turn are handled at once. More follow while the turn
 * has time and the connection has not had its share. The rest waits in line, one connection after the other: on a busy node the
 * line has a sixteenth of the time, where nobody else comes nearly all of it.
 */
import type { ConnectionState } from './connection-state.js';

export interface PaceLimits {
  /** Callbacks of one connection in one turn. */
  readonly share: number;
  /** The first so many of a connection start in the turn in which they came, also when its time is over, up to FEW_MS longer. */
  readonly few: number;
  /** Time of a turn in which what comes is handled at once. */
  readonly atOnceMs: number;
}

export const PACE: PaceLimits = { share: 256, few: 16, atOnceMs: 10 };
/** So much longer a turn may last for those. */
const FEW_MS = 40;
/** Callbacks of one connection in one round of the line. */
const ROUND = 32;
/** The line gets this part of what the others take, and is served once that is worth it. */
const PART = 1 / 16;
const LEAST_MS = 0.25;
/** Where nobody else comes no more than this goes by between two turns of the line: then each is twice as long as the last one. */
const NOBODY_MS = 0.05;
const MOST_MS = 5;
/** The clock is looked at once in so many callbacks: it costs a twentieth of a small one. */
const LOOK_EVERY = 8;

export class CallbackThrottle {
  private turn = 0;
  /** The line is being served. */
  private inLine = false;
  private share = 0;
  /** The turn's time is over: for connections with many callbacks, for all. */
  private over = false;
  private allOver = false;
  private until = 0;
  private started = 0;
  private line: ConnectionState[] = [];
  private scheduled = false;
  /** When the line was last looked at, the time it has now, and what it has next where nobody else comes. */
  private lookedAt = 0;
  private credit = 0;
  private aloneMs = LEAST_MS;

  constructor(
    /** Runs what waits of a connection, as far as `may` lets it. */
    private readonly run: (state: ConnectionState) => void,
    private readonly limits: PaceLimits,
    private readonly now: () => number = () => performance.now(),
  ) {}

  /** Whether a callback of that connection may start now; counts it. */
  may(state: ConnectionState): boolean {
    if (state.inLine) return false;
    const { few } = this.limits;
    this.schedule();
    if (state.turn !== this.turn) {
      // Who had much in its last turn has little at once in this one.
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

  /** A connection for which something waits gets its place at the end of the line. */
  queue(state: ConnectionState): void {
    if (state.inLine) return;
    state.inLine = true;
    this.line.push(state);
    this.schedule();
  }

  /** A turn begins with the first that is asked of it. */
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

  /** What came in this turn was read; now the line gets its part. */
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
    // Who has more joins the new line, behind those who were not served.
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
    // What it took too much is missing the next time; one slow callback does not shut the line for seconds.
    this.credit = Math.max(-MOST_MS, this.credit - (now - began));
  }
}
