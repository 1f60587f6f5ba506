/**
 * The presence workload. Clients join channels, change their identity, leave, and reconnect to other nodes. Watchers
 * fetch the member list, apply events, and fetch the list again after a gap.
 */
import type { Message, PresenceOutcome, SubscribeOutcome } from '../../core/message.js';
import type { ChannelSubscribers, Delivered, PresenceIdentity } from '../../core/ports.js';
import { type PresenceEvent, presenceEvent } from '../../core/presence/entry-codec.js';
import { channelOfPresenceStream, presenceStreamOf } from '../../core/presence-stream-name.js';
import { type DeliveryModel, SimSubscriber } from '../oracle/delivery-model.js';
import { apply, type Member, PresenceLedger } from '../oracle/presence-model.js';
import type { PresenceShape } from '../scenario/workloads.js';
import type { SeededRandom } from '../world/random.js';
import type { SimNode } from '../world/sim-node.js';
import type { VirtualTime } from '../world/time.js';

/** One connection of a presence client. */
class Visitor extends SimSubscriber {
  constructor(
    node: SimNode,
    public presence: PresenceIdentity,
  ) {
    super(node.mesh.newClientId(), node, false);
  }
}

/** Keeps its subscription through gaps and only applies events, as a Centrifugo client does. */
class PassiveSubscriber extends SimSubscriber {
  listener: (message: Message) => void = () => {};

  override onMessage(message?: Message): boolean {
    if (message !== undefined) this.listener(message);
    return true;
  }
}

interface Person {
  readonly name: string;
  readonly channel: string;
  visitor: Visitor | null;
  said: number;
}

interface Watcher {
  readonly name: string;
  readonly channel: string;
  /** It is never told of a gap, so the node must repair its view. */
  readonly passive: boolean;
  subscriber: SimSubscriber | null;
  /** The watcher's member list, or null while it has none. */
  members: Map<string, Member> | null;
}

export class PresenceLoad {
  readonly channels: readonly string[];
  readonly book: PresenceLedger;
  stopped = false;
  readonly watchers: readonly Watcher[];
  private readonly people: readonly Person[];
  private connections = 0;

  constructor(
    private readonly shape: PresenceShape,
    private readonly time: VirtualTime,
    private readonly ledger: DeliveryModel,
    private readonly random: SeededRandom,
    private readonly nodes: () => readonly SimNode[],
  ) {
    this.channels = Array.from({ length: shape.channels }, (_, i) => `p${i}`);
    this.book = new PresenceLedger(ledger, () => time.now);
    const some = <T>(count: number, make: (i: number, channel: string) => T): T[] =>
      Array.from({ length: count }, (_, i) => make(i, random.pick(this.channels)));
    this.people = some(shape.people, (i, channel) => {
      return { name: random.chance(0.2) ? '' : `person${i >> 1}`, channel, visitor: null, said: 0 };
    });
    this.watchers = some(shape.watchers, (i, channel) => {
      return {
        name: `watcher${i}`,
        channel,
        passive: i % 2 === 1 && shape.passiveWatchers === true,
        subscriber: null,
        members: null,
      };
    });
  }

  /** Returns true for presence streams. */
  has(channel: string): boolean {
    return channelOfPresenceStream(channel) !== null;
  }

  begin(): void {
    for (const person of this.people) this.comeLater(person);
    for (const watcher of this.watchers) this.watchLater(watcher);
  }

  private soon(act: (node: SimNode) => void, again: () => void): void {
    this.time.at(this.time.now + this.random.scaled(1, this.shape.awayMs), null, () => {
      const ready = this.nodes().filter((node) => node.mesh.phase === 'ready');
      const node = ready.length === 0 ? null : this.random.pick(ready);
      if (node === null || node.stalledUntil > this.time.now) return again();
      this.time.turn(node, () => act(node));
    });
  }

  // ── Clients ──

  private comeLater(person: Person): void {
    if (this.stopped) return;
    this.soon(
      (node) => {
        if (this.stopped || person.visitor !== null) return;
        person.visitor = new Visitor(node, this.whoIs(person));
        this.enter(person, person.visitor);
      },
      () => this.comeLater(person),
    );
  }

  private whoIs(person: Person): PresenceIdentity {
    return { user: person.name, info: this.random.chance(0.5) ? '' : `{"said":${++person.said}}` };
  }

  private enter(person: Person, visitor: Visitor): void {
    const { channel } = person;
    const subscription = this.ledger.subscribing(visitor, channel);
    visitor.node.mesh.subscribe(visitor, channel, (outcome) => {
      this.ledger.answered(subscription, outcome);
      if (outcome.ok) this.checkListed(visitor, channel);
      if (!outcome.ok && outcome.reason !== 'closed' && person.visitor === visitor) this.gone(person);
    });
    this.stay(person, visitor);
  }

  /** Queries another node as soon as a subscribe is confirmed. The visitor must be listed unless it leaves meanwhile. */
  private checkListed(visitor: Visitor, channel: string): void {
    const subscription = visitor.subscriptions.get(channel);
    const node = this.nodes().findLast((one) => one !== visitor.node && one.mesh.phase === 'ready');
    if (node === undefined) return;
    this.time.at(this.time.now, node, () =>
      node.mesh.presence(channel, {}, (outcome) => {
        if (!outcome.ok || !outcome.complete || visitor.subscriptions.get(channel) !== subscription) return;
        if (outcome.members.some(({ client }) => client === visitor.id)) return;
        this.book.unlisted.push({ text: `${node.name} does not list ${visitor.id} of ${visitor.node.name}`, channel });
      }),
    );
  }

  private stay(person: Person, visitor: Visitor): void {
    this.time.at(this.time.now + this.random.exponential(this.shape.stayMs), visitor.node, () => {
      if (person.visitor !== visitor || this.stopped) return;
      const what = this.random.fraction();
      if (what < 0.25) {
        visitor.presence = this.whoIs(person);
        visitor.node.mesh.setPresence(visitor, visitor.presence);
        return this.stay(person, visitor);
      }
      this.leave(visitor);
      // Rejoin on the same connection, possibly before the leave has been recorded.
      if (what < 0.5) this.enter(person, visitor);
      else this.gone(person);
    });
  }

  private leave(subscriber: SimSubscriber): void {
    for (const subscription of [...subscriber.subscriptions.values()]) this.ledger.ended(subscription);
    subscriber.node.mesh.unsubscribeAll(subscriber);
  }

  private gone(person: Person): void {
    person.visitor = null;
    this.comeLater(person);
  }

  /** Returns the actual members of the channel. */
  truth(channel: string): Map<string, Member> {
    const there = new Map<string, Member>();
    for (const { visitor } of this.people)
      if (visitor?.subscriptions.has(channel)) there.set(visitor.id, { client: visitor.id, ...visitor.presence });
    return there;
  }

  // ── Watchers ──

  private watchLater(watcher: Watcher): void {
    watcher.members = null;
    watcher.subscriber = null;
    this.watchSoon(watcher);
  }
  private watchSoon(watcher: Watcher): void {
    this.soon(
      (node) => this.watch(watcher, node),
      () => this.watchSoon(watcher),
    );
  }

  private watch(watcher: Watcher, node: SimNode): void {
    if (watcher.subscriber !== null) return;
    const id = `${watcher.name}.${++this.connections}`;
    const subscriber = watcher.passive ? new PassiveSubscriber(id, node, false) : new SimSubscriber(id, node, false);
    if (subscriber instanceof PassiveSubscriber) subscriber.listener = (message) => this.hear(watcher, message);
    watcher.subscriber = subscriber;
    node.mesh.presence(watcher.channel, {}, (outcome) => {
      if (watcher.subscriber !== subscriber) return;
      if (!outcome.ok) return this.watchLater(watcher);
      this.follow(watcher, subscriber, outcome);
    });
  }

  private follow(watcher: Watcher, subscriber: SimSubscriber, list: PresenceOutcome & { ok: true }): void {
    const name = presenceStreamOf(watcher.channel);
    const subscription = this.ledger.subscribing(subscriber, name);
    const done = (outcome: SubscribeOutcome): void => {
      this.ledger.answered(subscription, outcome);
      if (watcher.subscriber !== subscriber) return;
      if (!outcome.ok) return this.watchLater(watcher);
      if (!outcome.history?.recovered) {
        if (outcome.history?.reason === 'future') this.book.unreached.push(`${watcher.name} on ${watcher.channel}`);
        return this.anew(watcher);
      }
      watcher.members = new Map(list.members.map((member) => [member.client, member]));
      this.book.listed(watcher.name, watcher.channel, list);
      for (const message of outcome.history.replay) this.hear(watcher, message);
    };
    subscriber.node.mesh.subscribe(subscriber, name, done, { since: list.position });
  }

  private anew(watcher: Watcher): void {
    this.leave(watcher.subscriber!);
    this.watchLater(watcher);
  }

  private hear(watcher: Watcher, message: Message): void {
    const event = presenceEvent(message);
    if (event === null || watcher.members === null) return;
    if (watcher.passive) apply(watcher.members, event);
    else this.book.heard(watcher.name, watcher.members, event);
  }

  /** Makes the node's watchers fetch the list again after a gap. */
  gap(node: SimNode, name: string): void {
    for (const watcher of this.watchers) {
      if (watcher.passive || watcher.subscriber?.node !== node || presenceStreamOf(watcher.channel) !== name) continue;
      // Resubscribe outside the gap callback.
      watcher.members = null;
      this.time.at(this.time.now, node, () => {
        if (watcher.members === null && watcher.subscriber?.subscriptions.has(name)) this.anew(watcher);
      });
    }
  }

  deliver(node: SimNode, message: Message, { subscribers }: ChannelSubscribers): Delivered {
    for (const subscriber of subscribers) {
      const watcher = this.watchers.find((one) => one.subscriber === subscriber);
      if (watcher !== undefined) this.hear(watcher, message);
      else
        this.ledger.breach(
          'delivery only to subscribers',
          `${node.name} delivered ${message.channel} to ${subscriber.id}`,
        );
    }
    return { success: subscribers.size, fail: 0 };
  }

  // ── Nodes ──

  /** Disconnects the node's clients. */
  drain(node: SimNode): void {
    for (const person of this.people) {
      if (person.visitor?.node !== node) continue;
      this.leave(person.visitor);
      this.gone(person);
    }
    for (const watcher of this.watchers) if (watcher.subscriber?.node === node) this.anew(watcher);
  }
  end(node: SimNode): void {
    this.book.ended(node, this.nodes());
    for (const subscriber of this.subscribersOf(node))
      for (const subscription of [...subscriber.subscriptions.values()]) this.ledger.ended(subscription);
    for (const person of this.people) if (person.visitor?.node === node) this.gone(person);
    for (const watcher of this.watchers) if (watcher.subscriber?.node === node) this.watchLater(watcher);
  }

  subscribersOf(node: SimNode): SimSubscriber[] {
    const all = [...this.people.map(({ visitor }) => visitor), ...this.watchers.map(({ subscriber }) => subscriber)];
    return all.filter((one) => one !== null).filter((one) => one.node === node);
  }

  /** Simulates the node's presence hooks, which finish after a random delay. */
  outside(node: SimNode, events: readonly PresenceEvent[], done: () => void): void {
    const finished = this.book.told(node, events);
    this.time.at(this.time.now + this.random.between(0.1, this.shape.hookMs ?? 50), node, () => {
      finished();
      done();
    });
  }
}
