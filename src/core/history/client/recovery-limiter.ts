/**
 * A subscriber that comes back to many channels recovers a few at a time, and begins with no other while it has much to read.
 * So what waits for it stays bounded, however many channels it names. A subscriber that does not say whether it has room
 * recovers all at once.
 */
import type { Clock, Subscriber } from '../../ports.js';

/** Recoveries of one subscriber at the same time. */
const AT_ONCE = 8;
/** Whether it has room is asked again after so long. */
export const ROOM_MS = 20;

interface Entry {
  readonly name: string;
  begin(): void;
  /** The subscriber does not want it any more. */
  cancel(): void;
}

interface Waiting {
  readonly entries: Entry[];
  underWay: number;
  /** It is looked at again, later. */
  looking: boolean;
  /** Entries begin: one that ends at once makes room for the next in the same loop, not in a call of its own. */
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

  /** `begin` is called now or later; `left` must follow. */
  enter(subscriber: Subscriber, entry: Entry): void {
    let queue = this.queues.get(subscriber);
    if (queue === undefined) {
      queue = { entries: [], underWay: 0, looking: false, going: false };
      this.queues.set(subscriber, queue);
    }
    queue.entries.push(entry);
    this.go(subscriber, queue);
  }

  /** One that began has ended. */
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

  /** Takes out who waits for that channel; false when nobody does. */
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
