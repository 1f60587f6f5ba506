/**
 * What the gateway puts off until the current event-loop turn's work is done: sends to single sockets, messages of wide
 * channels, and closes. Together they leave as one write per socket, and a script never sees `closed` in the middle of one of
 * its own calls. Publishing on a native topic from within the read of a socket costs 17 times as much per delivery as from
 * here, and a send without its neighbours five times as much (bench/PROFILE.md).
 */
import type { Message } from '../core/message.js';
import type { Clock, OutputThrottle } from '../core/ports.js';

/** A native topic: topic-fanout.ts has the only one. */
interface NativeTopic {
  publish(message: Message): void;
}

/** A socket with sends that wait, each with a number: how many messages of topics were put off before it. */
interface Sender {
  /** Topics that it is on; without any, its sends need no place among those of the topics. */
  readonly topics: number;
  /** Hands over what was put off up to that number. */
  flush(upTo?: number): void;
}

/** What sending may take in one turn, about, before others wait with more: a short time for a probe, and a long one for a write to each socket. */
const ENOUGH_US = 50_000;

export class WriteBatcher implements OutputThrottle {
  /** Counts turns, so that others can remember what they looked at in this one. */
  number = 1;
  private scheduled = false;
  /** In two arrays in step: a socket comes again when topics' messages lie between its sends. */
  private readonly senders: Sender[] = [];
  private readonly places: number[] = [];
  /** Topic and message in two arrays in step, so that a publish allocates nothing. */
  private readonly topics: NativeTopic[] = [];
  private readonly messages: Message[] = [];
  private later: (() => void)[] = [];
  /** What sending will take at the end of this turn, about. */
  private owedUs = 0;
  private waiting: (() => void)[] = [];

  constructor(private readonly clock: Clock) {}

  /** The place of what is put off now among the messages of topics. */
  get place(): number {
    return this.topics.length;
  }

  /** Flushes what a socket puts off at the present place, at the end of the turn or at `flush`. */
  send(sender: Sender): void {
    this.senders.push(sender);
    this.places.push(this.topics.length);
    this.schedule();
  }

  /** Puts a message off until the end of the turn, or until `flush`. */
  publish(topic: NativeTopic, message: Message): void {
    this.topics.push(topic);
    this.messages.push(message);
    this.schedule();
  }

  get isFull(): boolean {
    return this.owedUs >= ENOUGH_US;
  }

  /** Something was put off that takes so long to send. */
  owe(us: number): void {
    this.owedUs += us;
    this.schedule();
  }

  whenFree(go: () => void): void {
    this.waiting.push(go);
    this.schedule();
  }

  /** Runs `fn` at the end of the turn, after everything that is sent. */
  atEnd(fn: () => void): void {
    this.later.push(fn);
    this.schedule();
  }

  /**
   * Hands over what waits, to each socket in the order in which it was put off: one publisher's messages stay in order over all
   * subscriptions of a connection. Whoever changes a topic's sockets, or sends past a topic, calls this first.
   */
  flush(): void {
    const { senders, places, topics, messages } = this;
    let next = 0;
    for (let i = 0; i < topics.length; i++) {
      while (next < senders.length && places[next] <= i) this.flushOne(senders[next], places[next++]);
      topics[i].publish(messages[i]);
    }
    while (next < senders.length) this.flushOne(senders[next], places[next++]);
    senders.length = 0;
    places.length = 0;
    topics.length = 0;
    messages.length = 0;
  }

  /** All at once where no topic brings it anything: that is one write. */
  private flushOne(sender: Sender, place: number): void {
    if (sender.topics === 0) sender.flush();
    else sender.flush(place);
  }

  private schedule(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    this.clock.defer(this.run);
  }

  private readonly run = (): void => {
    this.scheduled = false;
    this.flush();
    this.number++;
    this.owedUs = 0;
    const { later } = this;
    if (later.length > 0) {
      this.later = [];
      for (const fn of later) fn();
    }
    if (this.waiting.length > 0) this.letIn();
  };

  /** Who waits again comes after the others. */
  private letIn(): void {
    const { waiting } = this;
    this.waiting = [];
    let next = 0;
    while (next < waiting.length && !this.isFull) waiting[next++]();
    this.waiting = waiting.slice(next).concat(this.waiting);
    if (this.waiting.length > 0) this.schedule();
  }
}
