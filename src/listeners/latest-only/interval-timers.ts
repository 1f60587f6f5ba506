/** Runs any number of callbacks with one timer per interval length. Callbacks with the same length are due in FIFO order. */
import type { Cancel, Clock, OutputThrottle } from '../../core/ports.js';

/** An element of a circular, doubly linked list, so that canceling a timer frees its memory at once. */
class Timer {
  previous: Timer = this;
  next: Timer = this;

  constructor(
    readonly dueAt: number,
    readonly callback: () => void,
  ) {}

  insertBefore(next: Timer): void {
    this.next = next;
    this.previous = next.previous;
    this.previous.next = next.previous = this;
  }

  remove(): void {
    this.previous.next = this.next;
    this.next.previous = this.previous;
    this.previous = this.next = this;
  }
}

export class IntervalTimers {
  /** The head of the list of each interval length. A head is never due. */
  private readonly heads = new Map<number, Timer>();

  constructor(
    private readonly clock: Clock,
    private readonly throttle: OutputThrottle,
  ) {}

  after(ms: number, callback: () => void): Cancel {
    const timer = new Timer(this.clock.now() + ms, callback);
    timer.insertBefore(this.heads.get(ms) ?? this.start(ms));
    return () => timer.remove();
  }

  private start(ms: number): Timer {
    const head = new Timer(Number.POSITIVE_INFINITY, () => {});
    this.heads.set(ms, head);
    this.clock.after(ms, () => this.run(ms, head));
    return head;
  }

  private run(ms: number, head: Timer): void {
    const now = this.clock.now();
    while (head.next.dueAt <= now && !this.throttle.isFull) {
      const timer = head.next;
      timer.remove();
      timer.callback();
    }
    const { next } = head;
    if (next === head) this.heads.delete(ms);
    else if (next.dueAt <= now) this.throttle.whenFree(() => this.run(ms, head));
    else this.clock.after(Math.ceil(next.dueAt - now), () => this.run(ms, head));
  }
}
