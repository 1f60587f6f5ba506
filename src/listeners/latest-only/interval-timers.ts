/** Runs any number of callbacks with one timer per interval length. Callbacks with the same length are due in FIFO order. */
import type { Clock, OutputThrottle } from '../../core/ports.js';
import { Fifo } from '../../core/util/fifo.js';

type Queue = Fifo<{ readonly dueAt: number; readonly callback: () => void }>;

export class IntervalTimers {
  private readonly queues = new Map<number, Queue>();

  constructor(
    private readonly clock: Clock,
    private readonly throttle: OutputThrottle,
  ) {}

  after(ms: number, callback: () => void): void {
    const queue = this.queues.get(ms) ?? this.start(ms);
    queue.push({ dueAt: this.clock.now() + ms, callback });
  }

  private start(ms: number): Queue {
    const queue: Queue = new Fifo();
    this.queues.set(ms, queue);
    this.clock.after(ms, () => this.run(ms, queue));
    return queue;
  }

  private run(ms: number, queue: Queue): void {
    const now = this.clock.now();
    while (queue.length > 0 && queue.first()!.dueAt <= now && !this.throttle.isFull) queue.shift()!.callback();
    const next = queue.first();
    if (next === undefined) this.queues.delete(ms);
    else if (next.dueAt <= now) this.throttle.whenFree(() => this.run(ms, queue));
    else this.clock.after(Math.ceil(next.dueAt - now), () => this.run(ms, queue));
  }
}
