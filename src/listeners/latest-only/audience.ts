/** The local subscribers of a channel or pattern while an interval is running on one of its channels. */
import type { Message } from '../../core/message/message.js';
import type { ChannelSubscribers, Subscriber } from '../../core/ports.js';
import { maySkip } from '../../core/subscriptions/latest.js';
import { ClientConnection } from '../client-connection.js';
import type { ServerScript } from '../handlers.js';
import { Arrivals } from './arrivals.js';
import type { Gate } from './gate.js';

export type Client = ClientConnection<ServerScript>;

/** Returns true if the rule applies to the subscription. Backends, consumers and maps need every message. */
export function skipsMessages(subscriber: Subscriber, name: string): subscriber is Client {
  return subscriber instanceof ClientConnection && maySkip(subscriber, name);
}

interface Groups {
  /** The subscribers that receive every message. */
  readonly others: ReadonlySet<Subscriber>;
  /** The clients with a filter or with `on_publish`. The clients in one list accept the same messages. */
  readonly selective: readonly (readonly Client[])[];
}

export class Audience {
  /** The running intervals by channel. */
  readonly gates = new Map<string, Gate>();
  readonly arrivals = new Arrivals();
  private cached: Groups | null = null;

  constructor(readonly local: ChannelSubscribers) {}

  get others(): ReadonlySet<Subscriber> {
    return this.groups.others;
  }

  /** Returns the clients whose filter or script rejects the message. */
  rejecting(message: Message): Set<Subscriber> {
    const { channel } = this.local;
    return new Set(this.groups.selective.filter(([first]) => !first.accepts(message, channel)).flat());
  }

  waitingFor(client: Subscriber): Message[] {
    return [...this.gates.values()].map((gate) => gate.messageFor(client)).filter((message) => message !== null);
  }

  forget(subscriber: Subscriber): void {
    this.subscribersChanged();
    this.arrivals.delete(subscriber);
    for (const gate of this.gates.values()) gate.forget(subscriber);
  }

  subscribersChanged(): void {
    this.cached = null;
  }

  private get groups(): Groups {
    if (this.cached !== null) return this.cached;
    const { channel, subscribers } = this.local;
    const others = new Set<Subscriber>();
    const selective = new Map<object, Client[]>();
    for (const subscriber of subscribers) {
      if (!skipsMessages(subscriber, channel)) {
        others.add(subscriber);
        continue;
      }
      const format = subscriber.records?.get(channel)?.format ?? 'default';
      if (format === 'default') continue;
      const filter = format === 'script' ? subscriber.shared : format;
      if (selective.has(filter)) selective.get(filter)!.push(subscriber);
      else selective.set(filter, [subscriber]);
    }
    this.cached = { others, selective: [...selective.values()] };
    return this.cached;
  }
}
