/**
 * The gateway's side of the core's Sockets port: hands a message to the local subscribers of a channel and says how many got
 * it. A narrow channel (a user with three devices) is sent to one by one; a wide one goes through native topics (topic-fanout.ts).
 */
import type { Message } from '../core/message.js';
import type { ChannelSubscribers, Delivered, LocalDelivery, Meter, Subscriber } from '../core/ports.js';
import { TcpConnection } from './tcp/connection.js';
import { deliverEach, TopicFanout } from './topic-fanout.js';
import { WebSocketConnection } from './websocket/connection.js';
import type { WriteBatcher } from './write-batcher.js';

/**
 * A channel becomes wide at this many subscribers, and narrow again below the other number, so that one client that comes
 * and goes does not move it to and fro. Source: bench/PROFILE.md "Narrow or wide".
 */
const WIDE_FROM = 8;
const NARROW_BELOW = 4;

/** What a delivery costs, about, alone and as one of a wide channel's, and each of its bytes (bench/PROFILE.md). */
const ALONE_US = 5;
const WIDE_US = 0.15;
const BYTE_US = 0.001;

export class Fanout implements LocalDelivery {
  constructor(
    private readonly turn: WriteBatcher,
    private readonly meter: Meter,
    readonly ids: () => Iterable<string>,
  ) {}

  deliver(audience: ChannelSubscribers, message: Message): Delivered {
    const wide = audience.fanoutState as TopicFanout | null;
    const counts = wide === null ? deliverEach(audience.subscribers, message, audience.channel) : wide.deliver(message);
    if (counts.success > 0) {
      this.meter.count('deliveries_total', counts.success);
      this.turn.owe(counts.success * ((wide === null ? ALONE_US : WIDE_US) + message.data.length * BYTE_US));
    }
    return counts;
  }

  joined(audience: ChannelSubscribers, subscriber: Subscriber): void {
    const wide = audience.fanoutState as TopicFanout | null;
    if (wide !== null) wide.add(subscriber);
    else if (audience.subscribers.size >= WIDE_FROM) audience.fanoutState = new TopicFanout(audience, this.turn);
  }

  left(audience: ChannelSubscribers, subscriber: Subscriber): void {
    this.remove(audience, subscriber);
    if (subscriber instanceof WebSocketConnection || subscriber instanceof TcpConnection)
      subscriber.setPublishHook(audience.channel, false);
  }

  private remove(audience: ChannelSubscribers, subscriber: Subscriber): void {
    const wide = audience.fanoutState as TopicFanout | null;
    if (wide === null) return;
    wide.remove(subscriber);
    if (audience.subscribers.size >= NARROW_BELOW) return;
    wide.dissolve();
    audience.fanoutState = null;
  }
}
