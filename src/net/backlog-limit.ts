/**
 * Chooses the backlog of a port, which limits the connections that wait in the kernel. A long queue absorbs bursts. Under
 * a lasting overload, however, it would hold every request until its caller has timed out. The backlog is then reduced,
 * and the kernel ignores the excess connection attempts, which costs this process nothing.
 */
import { BACKLOG } from './listen.js';

/** A queue is too long if a new connection would wait this long. Many backends time out after 5 seconds. */
export const OVERLOAD_WAIT_MS = 3000;
/**
 * A port is overloaded once its queue has been too long for this time. The process accepts most slowly at the start of a
 * burst, so the first predictions of the wait are far too high.
 */
const BURST_MS = 3000;
/** The wait at an overloaded port. It is short, because a caller may have spent most of its time on connection attempts. */
const SHORT_WAIT_MS = 500;
const MIN_BACKLOG = 16;
/** An overload ends when the queue has been short for this long. TCP repeats a connection attempt after a second or more. */
const CALM_MS = 2000;
/** The rate of accepts is the average of this many samples. One is not enough, because the process may have stalled. */
const MIN_SAMPLES = 2;
const MAX_SAMPLES = 8;

export interface QueueSample {
  /** The time since the previous sample. */
  readonly ms: number;
  /** The number of connections that were accepted in that time. */
  readonly accepted: number;
  /** The number of connections that are waiting now. */
  readonly waiting: number;
}

export class BacklogLimit {
  backlog = BACKLOG;
  /** The latest samples that began and ended with waiting connections. Only those show how fast the process can accept. */
  private busy: QueueSample[] = [];
  private wasWaiting = false;
  /** The time since the sample that first found the queue too long, or null if it is not too long now. */
  private tooLongMs: number | null = null;
  private calmMs = 0;

  get isReduced(): boolean {
    return this.backlog < BACKLOG;
  }

  update(sample: QueueSample): void {
    const { ms, waiting } = sample;
    this.busy = this.wasWaiting && waiting > 0 ? [...this.busy, sample].slice(-MAX_SAMPLES) : [];
    this.wasWaiting = waiting > 0;
    const hasRate = this.busy.length >= MIN_SAMPLES;
    if (hasRate && this.isTooLong(waiting)) this.tooLongMs = this.tooLongMs === null ? 0 : this.tooLongMs + ms;
    else this.tooLongMs = null;
    this.calmMs = this.isReduced && waiting < this.backlog / 2 ? this.calmMs + ms : 0;
    if (this.calmMs >= CALM_MS) this.backlog = BACKLOG;
    else if (hasRate && (this.isReduced || (this.tooLongMs ?? 0) >= BURST_MS))
      this.backlog = Math.min(BACKLOG, this.acceptsIn(SHORT_WAIT_MS));
  }

  /** A full queue already turns callers away, so its length only adds to their delay. */
  private isTooLong(waiting: number): boolean {
    return waiting > Math.min(0.9 * BACKLOG, this.acceptsIn(OVERLOAD_WAIT_MS));
  }

  private acceptsIn(ms: number): number {
    const total = (field: keyof QueueSample): number => this.busy.reduce((sum, sample) => sum + sample[field], 0);
    return Math.max(MIN_BACKLOG, Math.round((ms * total('accepted')) / total('ms')));
  }
}
