/**
 * The API connections that wait for one worker. The supervisor accepts connections faster than a busy worker takes them,
 * so they wait here instead of in the kernel.
 */
import { OVERLOAD_WAIT_MS } from '../../net/backlog-limit.js';
import { BACKLOG } from '../../net/listen.js';

export class HandoverQueue<T> {
  private readonly waiting: { readonly connection: T; readonly since: number }[] = [];
  /** True from a long wait until the queue is empty. */
  private isOverloaded = false;

  constructor(private readonly refuse: (connection: T) => void) {}

  /** A burst may exceed the limit, but only for OVERLOAD_WAIT_MS. */
  add(connection: T, now: number): void {
    this.waiting.push({ connection, since: now });
    this.isOverloaded ||= this.isOldestLate(now);
    while (this.waiting.length > BACKLOG && this.isOldestLate(now)) this.refuse(this.waiting.shift()!.connection);
  }

  /** During an overload, the newest connection comes first. Otherwise, each would wait until its caller has timed out. */
  take(): T | undefined {
    const next = this.isOverloaded ? this.waiting.pop() : this.waiting.shift();
    if (this.waiting.length === 0) this.isOverloaded = false;
    return next?.connection;
  }

  private isOldestLate(now: number): boolean {
    return now - this.waiting[0].since >= OVERLOAD_WAIT_MS;
  }
}
