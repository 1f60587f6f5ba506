/** The pending publishes of one channel, oldest first, and the leader to which they were sent. Used by producer.ts. */
import type { HistoryRule } from '../../mesh-options.js';
import type { Message, PublishOptions } from '../../message/message.js';
import type { PublishResult } from '../../message/outcome.js';
import type { Peer, Session } from '../../peers/peer.js';

export type Sending = Pick<PublishOptions, 'cancellation' | 'haltsIfFull'>;

export interface PendingPublish {
  readonly queue: PublishQueue;
  readonly message: Message;
  /** The idempotency key, or an empty string. */
  readonly key: string;
  /** The sequence number of this publish among all history publishes of this node. */
  readonly seq: number;
  readonly startedAt: number;
  readonly done: ((result: PublishResult) => void) | null;
  readonly cancellation: PublishOptions['cancellation'];
  readonly haltsIfFull: boolean;
  /** The ID of the latest attempt, or 0 if no attempt is in flight. */
  id: number;
  attempts: number;
  /** The number of earlier attempts that may still get a response. */
  superseded: number;
  /** The result of a retry that found the message in the log. It is used unless an earlier attempt has the counts. */
  fallback: PublishResult | null;
  /** Links to the adjacent publishes in the queue. */
  before: PendingPublish | null;
  next: PendingPublish | null;
  isFinished: boolean;
}

export class PublishQueue {
  /** The leader to which the publishes were sent. Null if the leader is this node or nothing has been sent yet. */
  to: Peer | null = null;
  session: Session | null = null;
  /** True if an attempt was refused. The next tick resends the whole queue. */
  refused = false;
  /** True if the producer deletes this queue at the next tick, provided that it is still empty. */
  isIdle = false;
  /** True once `redirect` has been called. */
  private hasDestination = false;
  private first: PendingPublish | null = null;
  private last: PendingPublish | null = null;
  /** The next publish to send. */
  private unsent: PendingPublish | null = null;

  constructor(
    readonly channel: string,
    readonly rule: HistoryRule,
  ) {}

  get isEmpty(): boolean {
    return this.first === null;
  }

  /**
   * True if a new publish can be sent to the same destination as the earlier ones. Leader changes are not checked here,
   * because the producer revisits all queues after a view change.
   */
  get isOpen(): boolean {
    return this.hasDestination && !this.refused && (this.to === null || this.to.session === this.session);
  }

  add(item: PendingPublish): void {
    item.before = this.last;
    if (this.last === null) this.first = item;
    else this.last.next = item;
    this.last = item;
    this.unsent ??= item;
  }

  remove(item: PendingPublish): void {
    const { before, next } = item;
    if (before === null) this.first = next;
    else before.next = next;
    if (next === null) this.last = before;
    else next.before = before;
    if (this.unsent === item) this.unsent = next;
    item.isFinished = true;
  }

  /** Sets the destination and marks all publishes as unsent. */
  redirect(to: Peer | null, session: Session | null): void {
    this.to = to;
    this.session = session;
    this.refused = false;
    this.hasDestination = true;
    this.unsent = this.first;
  }

  /** Returns the next publish to send, or null if none is left or one was refused. */
  nextUnsent(): PendingPublish | null {
    const item = this.refused ? null : this.unsent;
    if (item !== null) this.unsent = item.next;
    return item;
  }

  *items(): Iterable<PendingPublish> {
    for (let item = this.first; item !== null; item = item.next) yield item;
  }
}
