/**
 * Implements the LocalDelivery port: delivers a message to a channel's local subscribers and counts the results. In a
 * small channel, the message is sent to each subscriber individually. In a larger one, subscribers with the same format
 * share the work (topic-fanout.ts).
 */
import type { ClientObserver, Miss } from '../core/clients/client-observer.js';
import type { Message } from '../core/message/message.js';
import type { ChannelSubscribers, Clock, Delivered, LocalDelivery, Meter, Subscriber } from '../core/ports.js';
import { ClientConnection } from './client-connection.js';
import { LatestOnlyDelivery, type LatestOnlyDeps } from './latest-only/delivery.js';
import { deliverEach, TopicFanout, WRITE_US, without } from './topic-fanout.js';
import type { WriteBatcher } from './write-batcher.js';

/**
 * A channel switches to topic fan-out at TOPIC_THRESHOLD subscribers, where topics become cheaper, and switches back
 * below INDIVIDUAL_THRESHOLD. The difference prevents one reconnecting client from causing repeated switches.
 */
const TOPIC_THRESHOLD = 8;
const INDIVIDUAL_THRESHOLD = 4;

/** Estimated CPU cost in microseconds of delivering one byte of a payload. */
const BYTE_US = 0.001;

export interface FanoutDeps extends Omit<LatestOnlyDeps, 'send'> {
  readonly observer: ClientObserver;
  readonly ids: () => Iterable<string>;
}

const NOBODY: ReadonlySet<Subscriber> = new Set();

export class Fanout implements LocalDelivery {
  readonly latestOnly: LatestOnlyDelivery;
  readonly ids: FanoutDeps['ids'];
  private readonly batcher: WriteBatcher;
  private readonly clock: Clock;
  private readonly meter: Meter;
  private readonly observer: ClientObserver;
  private readonly connection: FanoutDeps['connection'];

  constructor(deps: FanoutDeps) {
    this.latestOnly = new LatestOnlyDelivery({ ...deps, send: (...args) => this.send(...args) });
    this.ids = deps.ids;
    this.batcher = deps.batcher;
    this.clock = deps.clock;
    this.meter = deps.meter;
    this.observer = deps.observer;
    this.connection = deps.connection;
  }

  deliver(local: ChannelSubscribers, message: Message): Delivered {
    const intervalMs = this.latestOnly.intervalOf(message.channel);
    return intervalMs === null ? this.send(local, message) : this.latestOnly.deliver(local, message, intervalMs);
  }

  private send(local: ChannelSubscribers, message: Message, except = NOBODY): Delivered {
    const topics = local.fanoutState as TopicFanout | null;
    const excluded = topics === null || message.exclude === undefined ? undefined : this.connection(message.exclude);
    const { tracer } = this.observer;
    const misses = tracer === null ? undefined : new Map<Subscriber, Miss>();
    const counts =
      topics === null
        ? deliverEach(without(local.subscribers, except), message, local.channel, misses)
        : topics.deliver(message, excluded, misses, except);
    this.observer.deliveredLive(message);
    if (misses !== undefined) {
      for (const [one, miss] of misses)
        if (miss === 'failed' && one instanceof ClientConnection && one.hasSkipped(message, local.channel))
          misses.set(one, 'skipped');
      const subscribers = { has: (one: Subscriber) => local.subscribers.has(one) && !except.has(one) };
      tracer?.delivered({ ...counts, message, name: local.channel, subscribers, misses });
    }
    if (counts.success > 0) {
      this.meter.count('deliveries_total', counts.success);
      this.batcher.addCost(counts.success * ((topics?.deliveryUs ?? WRITE_US) + message.data.length * BYTE_US));
    }
    return counts;
  }

  joined(local: ChannelSubscribers, subscriber: Subscriber): void {
    const topics = local.fanoutState as TopicFanout | null;
    if (topics !== null) topics.add(subscriber);
    else if (local.subscribers.size >= TOPIC_THRESHOLD)
      local.fanoutState = new TopicFanout(local, this.batcher, this.clock);
    this.latestOnly.joined(local, subscriber);
    if (subscriber instanceof ClientConnection) this.observer.tracer?.subscribed(subscriber, local.channel);
  }

  left(local: ChannelSubscribers, subscriber: Subscriber): void {
    this.remove(local, subscriber);
    this.latestOnly.left(local, subscriber);
    if (!(subscriber instanceof ClientConnection)) return;
    subscriber.left(local.channel);
    this.observer.tracer?.unsubscribed(subscriber, local.channel);
  }

  private remove(local: ChannelSubscribers, subscriber: Subscriber): void {
    const topics = local.fanoutState as TopicFanout | null;
    if (topics === null) return;
    topics.remove(subscriber);
    if (local.subscribers.size >= INDIVIDUAL_THRESHOLD) return;
    topics.dissolve();
    local.fanoutState = null;
  }
}
