/**
 * Virtual time, implemented as a heap of events. Each event of a process runs as a turn (an event-loop iteration). A
 * stalled process (SIGSTOP, a long pause) receives its events in order when it resumes, and a dead process receives
 * none.
 */

/** The scheduling state of a process. */
export interface Host {
  alive: boolean;
  /** The process receives no events before this time, in milliseconds. */
  stalledUntil: number;
  /** If set, the event loop is busy and handles events only at multiples of this many milliseconds (an integer). */
  readonly roundMs?: number;
  /** Called after each event to flush the outgoing batches. */
  endTurn(): void;
}

/** A scheduled event. `fn` is null if the event was canceled or has run. */
export interface Event {
  at: number;
  /** The originally scheduled time. Earlier than `at` if a stall postponed the event. */
  due: number;
  readonly order: number;
  readonly host: Host | null;
  /** True for a timer of the host, false for external input. */
  readonly timer: boolean;
  fn: (() => void) | null;
}

export class VirtualTime {
  /** Milliseconds since the start of the run. */
  now = 0;
  /** The total idle time that `skip` has left out of `now`. */
  skippedMs = 0;
  /** The number of events that have run. */
  steps = 0;
  /** Called after each turn of a process. */
  afterTurn: (host: Host) => void = () => {};
  private readonly heap: Event[] = [];
  private scheduled = 0;

  constructor(
    /** If true, a process that resumes after a stall runs its due timers before it reads buffered input. */
    private readonly timersFirst = false,
  ) {}

  /**
   * Schedules `fn` at `time`. Events with equal times run in scheduling order. If `host` is null, the event belongs to
   * no process.
   */
  at(time: number, host: Host | null, fn: () => void, timer = false): Event {
    const at = Math.max(time, this.now);
    const event: Event = { at, due: at, order: this.scheduled++, host, timer, fn };
    this.push(event);
    return event;
  }

  /** The time that the clocks of the processes and the oracle measure. */
  get elapsed(): number {
    return this.now + this.skippedMs;
  }

  /**
   * Advances all clocks without running the events in between, so that hours of idle time cost nothing. The timers that
   * were due in that time fire at once, as they do after a pause of all hosts.
   */
  skip(ms: number): void {
    this.skippedMs += ms;
    for (const event of this.heap.splice(0)) {
      if (event.timer) Object.assign(event, { at: Math.max(this.now, event.at - ms), due: event.due - ms });
      this.push(event);
    }
  }

  /** Runs `fn` immediately as a turn of the process. */
  turn(host: Host, fn: () => void): void {
    if (!host.alive) return;
    fn();
    if (!host.alive) return;
    host.endTurn();
    this.afterTurn(host);
  }

  /** Runs the next event if it is due by `limit`. Otherwise, advances to `limit` and returns false. */
  step(limit: number): boolean {
    const heap = this.heap;
    while (heap.length > 0 && heap[0].at <= limit) {
      const event = this.pop();
      const { host, fn } = event;
      if (fn === null || (host !== null && !host.alive)) continue;
      const from = host === null ? event.at : startOf(host, event.at);
      if (from > event.at) {
        event.at = from;
        this.push(event);
        continue;
      }
      this.now = event.at;
      this.steps++;
      event.fn = null;
      if (host === null) fn();
      else this.turn(host, fn);
      return true;
    }
    if (limit > this.now) this.now = limit;
    return false;
  }

  private push(event: Event): void {
    const heap = this.heap;
    let i = heap.length;
    heap.push(event);
    while (i > 0) {
      const parent = (i - 1) >> 1;
      const above = heap[parent];
      if (!this.earlier(event, above)) break;
      heap[i] = above;
      i = parent;
    }
    heap[i] = event;
  }

  private pop(): Event {
    const heap = this.heap;
    const first = heap[0];
    const last = heap.pop()!;
    const size = heap.length;
    if (size === 0) return first;
    let i = 0;
    for (;;) {
      let child = 2 * i + 1;
      if (child >= size) break;
      if (child + 1 < size && this.earlier(heap[child + 1], heap[child])) child++;
      if (!this.earlier(heap[child], last)) break;
      heap[i] = heap[child];
      i = child;
    }
    heap[i] = last;
    return first;
  }

  private earlier(a: Event, b: Event): boolean {
    if (a.at !== b.at) return a.at < b.at;
    if (this.timersFirst && a.timer !== b.timer && a.due < a.at && b.due < b.at) return a.timer;
    return a.due === b.due ? a.order < b.order : a.due < b.due;
  }
}

/** Returns the earliest time at or after `time` at which the process handles events. */
export function startOf({ stalledUntil, roundMs = 0 }: Host, time: number): number {
  const from = Math.max(time, stalledUntil);
  return roundMs > 0 ? Math.ceil(from / roundMs) * roundMs : from;
}
