/** The publishes on one channel that have no answer, oldest first, and where they were sent (client/producer.ts). */
import type { HistoryRule } from '../../mesh-options.js';
import type { Message, PublishResult } from '../../message.js';
import type { Peer, Session } from '../../peers/peer.js';

export interface PendingPublish {
  readonly line: PublishQueue;
  readonly message: Message;
  readonly rule: HistoryRule;
  /** Empty: the caller gave none. */
  readonly key: string;
  /** Number of the publish among those of this node. */
  readonly seq: number;
  readonly began: number;
  readonly done: ((result: PublishResult) => void) | null;
  /** Of the last try; 0: there is none that could still be answered. */
  id: number;
  tries: number;
  /** Its neighbours in the line. */
  before: PendingPublish | null;
  next: PendingPublish | null;
  isOver: boolean;
}

export class PublishQueue {
  /** Where they were sent; null: to this node itself, or nowhere yet. */
  to: Peer | null = null;
  session: Session | null = null;
  /** A try was refused: all are sent again soon. */
  refused = false;
  /** It is forgotten at the next tick, unless it has publishes again (client/producer.ts). */
  isResting = false;
  /** It was said where they go. */
  private isTurned = false;
  private first: PendingPublish | null = null;
  private last: PendingPublish | null = null;
  /** The first that is to be sent. */
  private unsent: PendingPublish | null = null;

  constructor(readonly channel: string) {}

  get isEmpty(): boolean {
    return this.first === null;
  }

  /** The next one may follow those before it. Another view brings another sequencer: then all lines are looked at. */
  get isOpen(): boolean {
    return this.isTurned && !this.refused && (this.to === null || this.to.session === this.session);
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
    item.isOver = true;
  }

  /** All are to be sent there. */
  turnTo(to: Peer | null, session: Session | null): void {
    this.to = to;
    this.session = session;
    this.refused = false;
    this.isTurned = true;
    this.unsent = this.first;
  }

  /** The next to be sent; null: none is left, or one has been refused. */
  take(): PendingPublish | null {
    const item = this.refused ? null : this.unsent;
    if (item !== null) this.unsent = item.next;
    return item;
  }

  *items(): Iterable<PendingPublish> {
    for (let item = this.first; item !== null; item = item.next) yield item;
  }
}
