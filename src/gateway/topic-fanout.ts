/**
 * A wide channel: its sockets share a native topic of uWebSockets.js, which costs about a tenth of sending one by one.
 *
 * A native topic does not tell who did not get a message, and counts must be true. So before the first message of a turn the
 * channel looks at what waits for each of its sockets (9 ns each): one with more than half its bound waiting leaves the topic
 * and is sent to one by one, counted, until it has caught up. And topics may bring a socket at most the other half of its
 * bound within one turn; beyond that everybody is sent to one by one. So a message on a topic is never lost.
 */
import type { TemplatedApp } from 'uWebSockets.js';
import type { Message } from '../core/message.js';
import type { ChannelSubscribers, Delivered, Subscriber } from '../core/ports.js';
import type { MessageEncoder, WebSocketHandler } from './handlers.js';
import type { ListenerContext } from './listener-context.js';
import { WebSocketConnection } from './websocket/connection.js';
import type { WriteBatcher } from './write-batcher.js';

/** A socket leaves its topics with more than this part of its bound waiting, and is back below the other. */
const LEAVE_AT = 0.5;
const BACK_AT = 0.25;
/** Bytes of a frame beside its payload, at most. */
const FRAME_HEAD = 10;
/**
 * uWebSockets.js gathers what a topic brings a socket in a buffer of this size. What is larger it writes at once, message by
 * message to all sockets, with a copy for each. Sent one by one, each socket gets a turn's messages in a row, and one that was
 * never on a topic gets them without a copy (bench/PROFILE.md "K").
 */
const LARGE = 16 * 1024;

/** Delivers a message to each subscriber individually. */
export function deliverEach(subscribers: Iterable<Subscriber>, message: Message, name: string): Delivered {
  let success = 0;
  let fail = 0;
  for (const subscriber of subscribers) {
    if (subscriber.wants?.(message) === false) continue;
    if (subscriber.onMessage(message, name)) success++;
    else fail++;
  }
  return { success, fail };
}

/** The sockets of one channel on one uWebSockets.js app, of those that get the same bytes. */
class NativeTopic {
  private readonly members = new Set<WebSocketConnection>();
  private readonly slow = new Set<WebSocketConnection>();
  /** Turn in which the members were last looked at. */
  private seen = 0;
  /** From the first message on that is not large, the members are on the topic. */
  private used = false;

  /** No channel has a space in its name. */
  private readonly name: string;

  constructor(
    private readonly channel: string,
    readonly app: TemplatedApp,
    readonly wording: MessageEncoder | null,
    private readonly shared: ListenerContext<WebSocketHandler>,
  ) {
    this.name = wording === null ? channel : `${channel} ${wording.name}`;
  }

  add(connection: WebSocketConnection): void {
    this.members.add(connection);
    if (this.used) connection.subscribe(this.name);
  }

  private leave(connection: WebSocketConnection): void {
    this.members.delete(connection);
    if (this.used) connection.unsubscribe(this.name);
  }

  /** False when no socket is left. */
  remove(connection: WebSocketConnection): boolean {
    if (this.members.has(connection)) this.leave(connection);
    else this.slow.delete(connection);
    return this.members.size + this.slow.size > 0;
  }

  dissolve(): void {
    for (const connection of this.members) this.leave(connection);
  }

  /** Returns how many sockets get the message. */
  deliver(message: Message, turn: WriteBatcher): number {
    if (this.seen !== turn.number) this.look(turn.number);
    let success = this.deliverWide(message, turn);
    for (const connection of this.slow) if (connection.onMessage(message, this.channel)) success++;
    return success;
  }

  private deliverWide(message: Message, turn: WriteBatcher): number {
    if (this.members.size === 0) return 0;
    const { shared, wording } = this;
    const sent = wording === null ? message : wording.published(message);
    if (sent === null) return 0;
    if (sent.data.length >= LARGE) return deliverEach(this.members, message, this.channel).success;
    const bytes = sent.data.length + FRAME_HEAD;
    if (shared.wideBytes(turn.number) + bytes <= shared.bound * (1 - LEAVE_AT)) {
      shared.addWideBytes(bytes);
      this.use();
      turn.publish(this, sent);
      return this.members.size;
    }
    turn.flush();
    return deliverEach(this.members, message, this.channel).success;
  }

  private use(): void {
    if (this.used) return;
    this.used = true;
    for (const connection of this.members) connection.subscribe(this.name);
  }

  /** Hands the message, worded, to the native topic. Called by the turn. */
  publish(message: Message): void {
    this.app.publish(this.name, message.data, message.binary);
    this.shared.outboundBudget.gave(message.data.length * this.members.size);
  }

  /** Sorts the sockets into those that follow and those that lag behind. Nothing of this channel waits in the turn now. */
  private look(turnNumber: number): void {
    this.seen = turnNumber;
    const { bound } = this.shared;
    for (const connection of this.slow) {
      if (connection.bufferedBytes > bound * BACK_AT) continue;
      this.slow.delete(connection);
      this.add(connection);
    }
    for (const connection of this.members) {
      if (connection.bufferedBytes <= bound * LEAVE_AT) continue;
      this.leave(connection);
      this.slow.add(connection);
    }
  }
}

/** What the gateway notes on a wide channel's audience. */
export class TopicFanout {
  /** One per app and wording: usually one. */
  private topics: NativeTopic[] = [];
  /** Subscribers that cannot share a topic: those without a WebSocket, and those with their own view of the channel. */
  private readonly others = new Set<Subscriber>();

  constructor(
    private readonly audience: ChannelSubscribers,
    private readonly turn: WriteBatcher,
  ) {
    for (const subscriber of audience.subscribers) this.join(subscriber);
  }

  add(subscriber: Subscriber): void {
    // A newcomer must not get what was published before it came.
    this.turn.flush();
    this.join(subscriber);
  }

  private join(subscriber: Subscriber): void {
    if (!(subscriber instanceof WebSocketConnection) || subscriber.views?.has(this.audience.channel)) {
      this.others.add(subscriber);
      return;
    }
    const { channel } = this.audience;
    let topic = this.topicOf(subscriber);
    if (!topic) {
      topic = new NativeTopic(channel, subscriber.app, subscriber.wordingOf(channel), subscriber.shared);
      this.topics.push(topic);
    }
    topic.add(subscriber);
  }

  private topicOf(connection: WebSocketConnection): NativeTopic | undefined {
    const wording = connection.wordingOf(this.audience.channel);
    return this.topics.find((topic) => topic.app === connection.app && topic.wording === wording);
  }

  remove(subscriber: Subscriber): void {
    // Who leaves still gets what was published, and counted, before.
    this.turn.flush();
    if (!this.others.delete(subscriber) && subscriber instanceof WebSocketConnection) {
      const topic = this.topicOf(subscriber);
      if (topic?.remove(subscriber) === false) this.topics = this.topics.filter((one) => one !== topic);
    }
  }

  /** The channel is narrow from here on. */
  dissolve(): void {
    this.turn.flush();
    for (const topic of this.topics) topic.dissolve();
  }

  deliver(message: Message): Delivered {
    const others = deliverEach(this.others, message, this.audience.channel);
    const sockets = this.audience.subscribers.size - this.others.size;
    let success = 0;
    for (const topic of this.topics) success += topic.deliver(message, this.turn);
    return { success: success + others.success, fail: sockets - success + others.fail };
  }
}
