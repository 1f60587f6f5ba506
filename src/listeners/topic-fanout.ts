/**
 * Fan-out through the engine's topics, which is much cheaper per delivery than individual sends.
 *
 * A topic does not report failed deliveries, but counts must be exact. Before the first message of each tick, sockets
 * whose buffers are more than half full therefore leave the topic and receive individual sends until they catch up.
 * Topics may add at most half of the buffer limit in one tick, after which all sockets receive individual sends. As a
 * result, a topic never drops a message.
 *
 * The engine writes to all sockets of a topic without interruption. A large channel therefore uses the engine only for
 * bursts. Its other messages are coalesced: they are admitted in the same way, but coalescing/scheduler.ts writes them.
 */

import type { Miss } from '../core/clients/client-observer.js';
import { isExcluded } from '../core/message/exclusion.js';
import type { Message } from '../core/message/message.js';
import type { ChannelSubscribers, Clock, Delivered, Subscriber } from '../core/ports.js';
import { ClientConnection } from './client-connection.js';
import { BurstDetector } from './coalescing/burst-detector.js';
import type { Topics } from './engine/types.js';
import type { MessageEncoder, WebSocketHandler } from './handlers.js';
import type { ListenerContext } from './listener-context.js';
import { FRAME_HEADER_BYTES, WebSocketConnection } from './websocket/connection.js';
import type { WriteBatcher } from './write-batcher.js';

/** A socket leaves the topic when its buffer exceeds LEAVE_AT of the limit, and rejoins when it falls to REJOIN_AT. */
const LEAVE_AT = 0.5;
const REJOIN_AT = 0.25;
/**
 * Size of the uWebSockets.js cork buffer. A topic writes larger messages one at a time, with a copy per socket.
 * Individual sends are faster for them: each socket gets a tick's messages consecutively, without a copy if it has
 * never joined a topic.
 */
const LARGE = 16 * 1024;
/** The messages of a channel with at least this many local subscribers are coalesced. */
const COALESCING_THRESHOLD = 32;

/**
 * Estimated CPU cost in microseconds of a delivery that needs its own write, and of one that shares a write. The scheduler
 * adds the measured cost of the writes of coalesced messages.
 */
export const WRITE_US = 5;
const SHARED_WRITE_US = 0.15;

/** Collects the subscribers that did not receive a message. It is given only while a trace is running. */
type Misses = Map<Subscriber, Miss> | undefined;

/** The subscribers that a delivery leaves out, and that count neither as a success nor as a failure. */
type Except = ReadonlySet<Subscriber>;

export function without(subscribers: Iterable<Subscriber>, except: Except): Iterable<Subscriber> {
  return except.size === 0 ? subscribers : [...subscribers].filter((subscriber) => !except.has(subscriber));
}

/** Delivers a message to each subscriber individually. */
export function deliverEach(
  subscribers: Iterable<Subscriber>,
  message: Message,
  name: string,
  misses: Misses,
  mayCoalesce = false,
): Delivered {
  let success = 0;
  let fail = 0;
  for (const subscriber of subscribers) {
    if (subscriber.wants?.(message) === false) misses?.set(subscriber, 'filtered');
    else if (isExcluded(subscriber, message)) {
      subscriber.skipped?.(message);
      misses?.set(subscriber, 'excluded');
    } else if (deliverTo(subscriber, message, name, mayCoalesce)) success++;
    else {
      fail++;
      misses?.set(subscriber, 'failed');
    }
  }
  return { success, fail };
}

function deliverTo(subscriber: Subscriber, message: Message, name: string, mayCoalesce: boolean): boolean {
  if (mayCoalesce && subscriber instanceof ClientConnection) return subscriber.onCoalescedMessage(message, name);
  return subscriber.onMessage(message, name);
}

const hasGaps = ({ gaps }: WebSocketConnection): boolean => gaps !== null && !gaps.isEmpty;

/** The sockets of one channel that share a namespace of topics and an encoder. */
class NativeTopic {
  private readonly members = new Set<WebSocketConnection>();
  private readonly slow = new Set<WebSocketConnection>();
  /** The tick in which the send buffers were last checked. */
  private checkedInTick = 0;
  /** The bytes published on the native topic in this tick. `endTick` gives each member the time to read them. */
  private bytesInTick = 0;
  /**
   * True once the members have subscribed to the native topic, which is delayed until the first message smaller than
   * LARGE.
   */
  private used = false;
  /** The scheduler's version at which no member had coalesced messages. */
  private emptyAtVersion = -1;
  /** True if the members' coalesced messages are followed by a message that must be written in this tick. */
  private mustWrite = false;

  /** The channel and encoder names, separated by a space, which channel names cannot contain. */
  private readonly name: string;

  constructor(
    private readonly channel: string,
    readonly app: Topics,
    readonly encoder: MessageEncoder | null,
    private readonly shared: ListenerContext<WebSocketHandler>,
    private readonly fanout: Pick<TopicFanout, 'isLarge' | 'mayCoalesce'>,
    /** True if coalesced messages are compressed together, which is cheaper than the engine's topic even in a burst. */
    private readonly compressesTogether: boolean,
  ) {
    this.name = encoder === null ? channel : `${channel} ${encoder.name}`;
  }

  add(connection: WebSocketConnection): void {
    this.members.add(connection);
    this.emptyAtVersion = -1;
    if (this.used) connection.subscribe(this.name);
  }

  private leave(connection: WebSocketConnection): void {
    this.members.delete(connection);
    if (this.bytesInTick > 0) connection.readProgress.add(this.bytesInTick, this.shared.clock.now());
    if (this.used) connection.unsubscribe(this.name);
  }

  /** Returns false if no sockets remain. */
  remove(connection: WebSocketConnection): boolean {
    if (this.members.has(connection)) this.leave(connection);
    else this.slow.delete(connection);
    return this.members.size + this.slow.size > 0;
  }

  dissolve(): void {
    for (const connection of this.members) this.leave(connection);
  }

  has(connection: WebSocketConnection): boolean {
    return this.members.has(connection) || this.slow.has(connection);
  }

  /** Returns the number of successful deliveries. */
  deliver(
    message: Message,
    batcher: WriteBatcher,
    excluded: WebSocketConnection | null,
    misses: Misses,
    except: Except,
  ): number {
    if (this.checkedInTick !== batcher.number) {
      this.checkBuffers(batcher.number, except);
      batcher.atEnd(() => this.endTick());
    }
    for (const subscriber of except) this.setAside(subscriber as WebSocketConnection, batcher);
    let success = this.deliverToMembers(message, batcher, excluded, misses);
    for (const connection of this.slow) {
      if (except.has(connection)) continue;
      if (connection !== excluded && connection.onMessage(message, this.channel)) success++;
      else misses?.set(connection, 'failed');
    }
    return success;
  }

  /** Moves a member off the topic, after it has received the queued messages. */
  private setAside(connection: WebSocketConnection, batcher: WriteBatcher): void {
    if (!this.members.has(connection)) return;
    batcher.flush();
    this.leave(connection);
    this.slow.add(connection);
  }

  private deliverToMembers(
    message: Message,
    batcher: WriteBatcher,
    excluded: WebSocketConnection | null,
    misses: Misses,
  ): number {
    if (this.members.size === 0) return 0;
    const { shared, encoder } = this;
    const sent = encoder === null ? message : encoder.published(message);
    if (sent === null) {
      for (const member of this.members) {
        misses?.set(member, 'failed');
        if (member !== excluded && !shared.isSkipped(message)) member.notFormatted(message, this.channel);
      }
      return 0;
    }
    if (sent.data.length >= LARGE) return this.deliverIndividually(message, batcher, misses);
    const bytes = sent.data.length + FRAME_HEADER_BYTES;
    if (shared.topicBytes(batcher.number) + bytes <= shared.maxBufferedBytes * (1 - LEAVE_AT)) {
      shared.addTopicBytes(bytes);
      shared.compression?.addCost(sent.data, this.members.size);
      this.use();
      if (excluded !== null && this.members.has(excluded)) {
        batcher.publish({ publish: () => this.publish(sent, excluded) }, sent);
        return this.members.size - 1;
      }
      batcher.publish(this, sent);
      return this.members.size;
    }
    batcher.flush();
    // A large channel coalesces messages even in a burst. Otherwise, the flush above would make one write per message and socket.
    return this.deliverIndividually(message, batcher, misses, this.fanout.isLarge);
  }

  private deliverIndividually(message: Message, batcher: WriteBatcher, misses: Misses, mayCoalesce = false): number {
    const { success, fail } = deliverEach(this.members, message, this.channel, misses, mayCoalesce);
    if (fail > 0 && [...this.members].some(hasGaps)) {
      // The next message must not reach these members through the topic, even in this tick.
      batcher.flush();
      this.checkedInTick = 0;
    }
    return success;
  }

  private endTick(): void {
    const now = this.shared.clock.now();
    if (this.bytesInTick > 0) for (const connection of this.members) connection.readProgress.add(this.bytesInTick, now);
    this.bytesInTick = 0;
    if (this.mustWrite) for (const connection of this.members) connection.writeCoalesced();
    this.mustWrite = false;
  }

  private use(): void {
    if (this.used) return;
    this.used = true;
    for (const connection of this.members) connection.subscribe(this.name);
  }

  /** Passes an encoded message to the members' coalescing queues or to the native topic. Called by WriteBatcher. */
  publish(message: Message, excluded?: WebSocketConnection): void {
    const mayCoalesce = this.compressesTogether ? this.fanout.isLarge : this.fanout.mayCoalesce;
    // On the native topic, the message would overtake coalesced messages.
    if (mayCoalesce || this.hasCoalesced()) {
      this.mustWrite ||= !mayCoalesce;
      for (const member of this.members) if (member !== excluded) member.addCoalesced(message);
      return;
    }
    this.bytesInTick += message.data.length + FRAME_HEADER_BYTES;
    const compress = this.shared.compression?.appliesTo(message.data) ?? false;
    // A publish through a socket skips that socket. A socket that has closed is no longer on the topic.
    (excluded?.native ?? this.app).publish(this.name, message.data, message.binary, compress);
    this.shared.outboundBudget.recordWrite(message.data.length * this.members.size);
  }

  private hasCoalesced(): boolean {
    const { isEmpty, version } = this.shared.coalescing;
    if (isEmpty || version === this.emptyAtVersion) return false;
    for (const member of this.members) if (member.hasCoalesced) return true;
    this.emptyAtVersion = version;
    return false;
  }

  /**
   * Moves lagging sockets off the topic and recovered sockets back. No message of this channel is queued at this point.
   */
  private checkBuffers(turnNumber: number, except: Except): void {
    this.checkedInTick = turnNumber;
    const { maxBufferedBytes } = this.shared;
    for (const connection of this.slow) {
      if (except.has(connection) || hasGaps(connection) || connection.bufferedBytes > maxBufferedBytes * REJOIN_AT)
        continue;
      this.slow.delete(connection);
      this.add(connection);
    }
    for (const connection of this.members) {
      if (!hasGaps(connection) && connection.bufferedBytes <= maxBufferedBytes * LEAVE_AT) continue;
      this.leave(connection);
      this.slow.add(connection);
    }
  }
}

/** The fan-out state of a channel with many local subscribers. */
export class TopicFanout {
  /** One topic per app and encoder, so usually only one. */
  private topics: NativeTopic[] = [];
  /** Subscribers that cannot share a topic: those without a WebSocket, and those with their own view of the channel. */
  private readonly others = new Set<Subscriber>();
  private readonly bursts: BurstDetector;

  constructor(
    private readonly local: ChannelSubscribers,
    private readonly batcher: WriteBatcher,
    clock: Clock,
  ) {
    this.bursts = new BurstDetector(clock);
    for (const subscriber of local.subscribers) this.join(subscriber);
  }

  get isLarge(): boolean {
    return this.local.subscribers.size >= COALESCING_THRESHOLD;
  }

  get mayCoalesce(): boolean {
    return this.isLarge && !this.bursts.isBurst;
  }

  /** The estimated cost of the last message for each subscriber, without its payload. */
  get deliveryUs(): number {
    return this.bursts.isFirstOfTick && !this.isLarge ? WRITE_US : SHARED_WRITE_US;
  }

  add(subscriber: Subscriber): void {
    // A new subscriber must not receive earlier messages.
    this.batcher.flush();
    this.join(subscriber);
  }

  private join(subscriber: Subscriber): void {
    if (!(subscriber instanceof WebSocketConnection) || subscriber.viewOf(this.local.channel) !== null) {
      this.others.add(subscriber);
      return;
    }
    const { channel } = this.local;
    let topic = this.topicOf(subscriber);
    if (!topic) {
      const { app, shared, codec } = subscriber;
      const compressesTogether = shared.compression !== null && codec?.separator !== undefined;
      topic = new NativeTopic(channel, app, subscriber.encoderFor(channel), shared, this, compressesTogether);
      this.topics.push(topic);
    }
    topic.add(subscriber);
  }

  private topicOf(connection: WebSocketConnection): NativeTopic | undefined {
    const encoder = connection.encoderFor(this.local.channel);
    return this.topics.find((topic) => topic.app === connection.app && topic.encoder === encoder);
  }

  remove(subscriber: Subscriber): void {
    // A departing subscriber must receive the messages that were already counted.
    this.batcher.flush();
    if (!this.others.delete(subscriber) && subscriber instanceof WebSocketConnection) {
      const topic = this.topics.find((one) => one.has(subscriber));
      if (topic?.remove(subscriber) === false) this.topics = this.topics.filter((one) => one !== topic);
    }
  }

  /** Unsubscribes all sockets from the topics when the channel returns to individual sends. */
  dissolve(): void {
    this.batcher.flush();
    for (const topic of this.topics) topic.dissolve();
  }

  /** `excluded` is the connection that `message.exclude` names, if it is on this node. */
  deliver(message: Message, excluded: Subscriber | undefined, misses: Misses, except: Except): Delivered {
    this.bursts.count(this.batcher.number, message.data.length, this.local.subscribers.size);
    const others = deliverEach(without(this.others, except), message, this.local.channel, misses, this.mayCoalesce);
    const isOnTopic = excluded instanceof WebSocketConnection && this.topicOf(excluded)?.has(excluded);
    const skipped = isOnTopic && !except.has(excluded) ? excluded : null;
    let sockets = this.local.subscribers.size - this.others.size - (skipped === null ? 0 : 1);
    for (const subscriber of except) if (!this.others.has(subscriber)) sockets--;
    let success = 0;
    for (const topic of this.topics) success += topic.deliver(message, this.batcher, skipped, misses, except);
    if (skipped !== null) misses?.set(skipped, 'excluded');
    return { success: success + others.success, fail: sockets - success + others.fail };
  }
}
