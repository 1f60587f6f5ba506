/**
 * Limits the concurrent recoveries of each subscriber, and starts none while its send buffer is full. This bounds the
 * memory used however many channels it recovers. Subscribers without `hasRoom` are not limited.
 */
import type { Clock, Subscriber } from '../../ports.js';

/** The maximum number of concurrent recoveries per subscriber. */
const AT_ONCE = 8;
/** The interval at which a full send buffer is polled. */
export const ROOM_MS = 20;

interface Entry {
  readonly name: string;
  begin(): void;
  /** Called instead of `begin` if the recovery is cancelled while queued. */
  cancel(): void;
}

interface Waiting {
  readonly entries: Entry[];
  underWay: number;
  /** True while a poll of the send buffer is scheduled. */
  looking: boolean;
  /** True while entries are being started. This prevents recursion when a recovery finishes synchronously. */
  going: boolean;
}

export class RecoveryLimiter {
  private readonly queues = new Map<Subscriber, Waiting>();

  constructor(private readonly clock: Pick<Clock, 'after'>) {}

  get length(): number {
    let sum = 0;
    for (const { entries } of this.queues.values()) sum += entries.length;
    return sum;
  }

  /**
   * Queues a recovery. `entry.begin` is called now or later, and the caller must call `release` when the recovery ends.
   */
  enter(subscriber: Subscriber, entry: Entry): void {
    let queue = this.queues.get(subscriber);
    if (queue === undefined) {
      queue = { entries: [], underWay: 0, looking: false, going: false };
      this.queues.set(subscriber, queue);
    }
    queue.entries.push(entry);
    this.go(subscriber, queue);
  }

  /** Frees the slot of a finished recovery. */
  left(subscriber: Subscriber): void {
    const queue = this.queues.get(subscriber)!;
    queue.underWay--;
    this.go(subscriber, queue);
  }

  private go(subscriber: Subscriber, queue: Waiting): void {
    if (queue.going) return;
    queue.going = true;
    while (queue.entries.length > 0 && queue.underWay < AT_ONCE) {
      if (subscriber.hasRoom?.() === false) {
        this.lookLater(subscriber, queue);
        break;
      }
      queue.underWay++;
      queue.entries.shift()!.begin();
    }
    queue.going = false;
    if (queue.entries.length === 0 && queue.underWay === 0) this.queues.delete(subscriber);
  }

  private lookLater(subscriber: Subscriber, queue: Waiting): void {
    if (queue.looking) return;
    queue.looking = true;
    this.clock.after(ROOM_MS, () => {
      queue.looking = false;
      this.go(subscriber, queue);
    });
  }

  /** Cancels the queued recovery of that channel. Returns false if there is none. */
  cancel(subscriber: Subscriber, name: string): boolean {
    const entries = this.queues.get(subscriber)?.entries ?? [];
    const at = entries.findIndex((entry) => entry.name === name);
    if (at >= 0) entries.splice(at, 1)[0].cancel();
    return at >= 0;
  }

  stop(): void {
    for (const { entries } of this.queues.values()) for (const entry of entries.splice(0)) entry.cancel();
  }
}
