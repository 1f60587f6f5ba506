/**
 * Decides how many clients a leaving node should have closed. It spreads them evenly, unless the other nodes cannot log them in
 * that fast. A client that stays connected costs little, whereas a refused one is offline and keeps retrying.
 */
import type { Clock } from '../core/ports.js';

const POLL_MS = 250;
/** The drain pauses while another node has more waiting logins than this. */
const MAX_WAITING = 100;
/** A client reconnects about a second after its close, so the rate starts low and takes about that long to double. */
const MIN_PER_SECOND = 250;
const INITIAL_SHARE = 1 / 8;
const GROWTH_PER_POLL = 1.2;
/** A drain that is behind its schedule uses up to this multiple of the even rate. */
const CATCH_UP_FACTOR = 2;

export interface DrainExtension {
  readonly maxSeconds: number;
  /** Reports the length of the longest login queue in the cluster. */
  countWaiting(done: (logins: number) => void): void;
}

export class DrainPacer {
  private readonly startedAt: number;
  private readonly evenPerSecond: number;
  private perSecond: number;
  private elapsedSeconds = 0;
  private closed = 0;
  private pollAt = Number.NEGATIVE_INFINITY;
  private isPaused = false;
  private extraSeconds = 0;

  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly clients: number,
    private readonly seconds: number,
    private readonly extension?: DrainExtension,
  ) {
    this.startedAt = clock.now();
    this.evenPerSecond = clients / seconds;
    this.perSecond = Math.max(MIN_PER_SECOND, INITIAL_SHARE * this.evenPerSecond);
  }

  /** Returns the number of clients that should be closed by now. */
  due(): number {
    if (this.seconds === 0) return this.clients;
    const elapsed = (this.clock.now() - this.startedAt) / 1000;
    const even = this.clients * Math.min(1, elapsed / this.seconds);
    if (!this.extension?.maxSeconds) return Math.ceil(even);
    const paced = this.closed + (this.isPaused ? 0 : this.perSecond * (elapsed - this.elapsedSeconds));
    const secondsLeft = this.seconds + this.extraSeconds - elapsed;
    const required = this.clients - CATCH_UP_FACTOR * this.evenPerSecond * secondsLeft;
    this.closed = Math.min(even, Math.max(paced, required));
    this.elapsedSeconds = elapsed;
    if (this.clock.now() >= this.pollAt) this.poll(this.extension);
    return Math.ceil(this.closed);
  }

  private poll(extension: DrainExtension): void {
    this.pollAt = Number.POSITIVE_INFINITY;
    extension.countWaiting((logins) => {
      this.pollAt = this.clock.now() + POLL_MS;
      this.isPaused = logins > MAX_WAITING;
      if (this.isPaused) this.extraSeconds = extension.maxSeconds;
      const next = this.perSecond * (this.isPaused ? 1 / GROWTH_PER_POLL : GROWTH_PER_POLL);
      this.perSecond = Math.min(CATCH_UP_FACTOR * this.evenPerSecond, Math.max(MIN_PER_SECOND, next));
    });
  }
}
