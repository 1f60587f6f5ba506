/**
 * The history workload. Clients publish, retry failed publishes with idempotency keys, disconnect, and recover from
 * their position on another node.
 */
import type { Message, SubscribeOutcome } from '../../core/message.js';
import { isPatternName } from '../../core/pattern.js';
import type { ChannelSubscribers, Delivered } from '../../core/ports.js';
import { type DeliveryModel, type Moment, NEVER, SimSubscriber } from '../oracle/delivery-model.js';
import { HistoryLedger, ReconnectingClient, type Windows } from '../oracle/history-model.js';
import type { HistoryShape } from '../scenario/workloads.js';
import type { Trace } from '../trace.js';
import type { SeededRandom } from '../world/random.js';
import type { SimNode } from '../world/sim-node.js';
import type { VirtualTime } from '../world/time.js';
import { Removals } from './history-purge.js';

const ID_BYTES = 4;
const MAX_RETRIES = 4;

/** The time that a client needs to read one page of a streamed replay. */
const PAGE_READ_MS = 10;

/** A client that receives its replay in pages and reports backpressure after each page. */
class RoamingSubscriber extends SimSubscriber {
  private busyUntil = 0;

  constructor(
    id: string,
    node: SimNode,
    private readonly time: VirtualTime,
    private readonly onPage: (messages: readonly Message[]) => void,
  ) {
    super(id, node, false);
  }

  hasRoom(): boolean {
    return this.time.now >= this.busyUntil;
  }

  replay(messages: readonly Message[]): void {
    this.busyUntil = this.time.now + PAGE_READ_MS;
    this.onPage(messages);
  }
}

export class HistoryLoad {
  readonly channels: readonly string[];
  readonly book: HistoryLedger;
  readonly removals: Removals;
  stopped = false;
  private connections = 0;
  private keys = 0;

  constructor(
    readonly shape: HistoryShape,
    windows: Windows,
    private readonly time: VirtualTime,
    private readonly ledger: DeliveryModel,
    trace: Trace,
    private readonly random: SeededRandom,
    /** Returns the running processes. */
    private readonly nodes: () => readonly SimNode[],
  ) {
    this.channels = Array.from({ length: shape.channels }, (_, i) => `h${i}`);
    this.book = new HistoryLedger(ledger, trace, () => time.now, windows);
    this.removals = new Removals(ledger, this.book);
    for (const channel of this.channels) ledger.channels.add(channel);
    for (let i = 0; i < shape.roamers; i++)
      this.book.roamers.push(new ReconnectingClient(`roamer${i}`, random.pick(this.channels)));
  }

  has(channel: string): boolean {
    return this.channels.includes(channel);
  }

  begin(): void {
    for (const roamer of this.book.roamers) this.connectLater(roamer);
    this.repeat(this.shape.publishMs, () => this.publishSome());
    if (this.shape.removeMs > 0) this.repeat(this.shape.removeMs, () => this.removeSome());
  }

  private repeat(meanMs: number, act: () => void): void {
    this.time.at(this.time.now + this.random.exponential(meanMs), null, () => {
      if (this.stopped) return;
      act();
      this.repeat(meanMs, act);
    });
  }

  private readyNode(): SimNode | null {
    const ready = this.nodes().filter((node) => node.mesh.phase === 'ready');
    return ready.length === 0 ? null : this.random.pick(ready);
  }

  private removeSome(): void {
    const node = this.readyNode();
    const channel = this.random.pick(this.channels);
    if (node !== null) this.time.at(this.time.now, node, () => this.removals.remove(node, channel));
  }

  // ── Publishing ──

  /** A node that is shutting down still accepts publishes, so it gets the load when no node is ready. */
  private publishSome(): void {
    const node = this.readyNode() ?? this.nodes().find(({ mesh }) => mesh.phase === 'leaving') ?? null;
    if (node === null) return;
    const channel = this.random.pick(this.channels);
    this.time.at(this.time.now, node, () => {
      for (let left = this.random.whole(1, this.shape.burst); left > 0; left--) this.publish(node, channel);
    });
  }

  /** Publishes one message. Must be called in a turn of the node. */
  publish(node: SimNode, channel: string): void {
    const key = this.random.chance(this.shape.keyShare) ? `key${this.keys++}` : undefined;
    const id = this.book.newMessage(channel, key === undefined);
    const data = new Uint8Array(ID_BYTES + this.random.below(this.shape.maxPayload));
    new DataView(data.buffer).setUint32(0, id);
    this.send(node, channel, id, data, key, this.ledger.moment(), 0);
    // Simulate a publisher that sends a duplicate regardless of the first result.
    if (key !== undefined && this.random.chance(this.shape.twiceShare))
      this.again(channel, id, data, key, this.ledger.moment(), MAX_RETRIES);
  }

  private send(
    node: SimNode,
    channel: string,
    id: number,
    data: Uint8Array,
    key: string | undefined,
    at: Moment,
    tries: number,
  ): void {
    this.book.note(node, () => `publishes h#${id} ${key ?? ''}`, channel);
    const refused = node.mesh.publish(
      channel,
      data,
      id % 2 === 0,
      (result) => {
        this.book.result(node, id, channel, at, key === undefined, result);
        if (result.problem !== undefined && key !== undefined && tries < MAX_RETRIES)
          this.again(channel, id, data, key, at, tries + 1);
      },
      key === undefined ? {} : { key },
    );
    if (refused !== null) this.book.note(node, () => `refused h#${id}: ${refused}`, channel);
  }

  private again(channel: string, id: number, data: Uint8Array, key: string, at: Moment, tries: number): void {
    this.time.at(this.time.now + this.random.scaled(5, 500), null, () => {
      const node = this.stopped ? null : this.readyNode();
      if (node !== null) this.time.at(this.time.now, node, () => this.send(node, channel, id, data, key, at, tries));
    });
  }

  // ── Subscribing ──

  private connectLater(roamer: ReconnectingClient): void {
    this.time.at(this.time.now + this.random.scaled(1, this.shape.awayMs), null, () => {
      const node = this.readyNode();
      if (node === null || node.stalledUntil > this.time.now) return this.connectLater(roamer);
      this.time.turn(node, () => this.connect(roamer, node));
    });
  }

  private connect(roamer: ReconnectingClient, node: SimNode): void {
    if (roamer.subscriber !== null) return;
    const { channel } = roamer;
    const subscriber = new RoamingSubscriber(`${roamer.name}.${++this.connections}`, node, this.time, (messages) => {
      this.book.replayed(roamer, node, messages);
      this.removals.got(`${roamer.name} recovers`, channel, messages, subscription.askedAt);
    });
    roamer.subscriber = subscriber;
    const asked = roamer.position;
    const subscription = this.ledger.subscribing(subscriber, channel);
    const done = (outcome: SubscribeOutcome): void => {
      this.ledger.answered(subscription, outcome);
      if (roamer.subscriber !== subscriber) return;
      if (!outcome.ok) return this.disconnected(roamer);
      roamer.subscription = subscription;
      this.book.subscribed(roamer, node, outcome.history, asked);
      this.removals.got(`${roamer.name} recovers`, channel, outcome.history?.replay ?? [], subscription.askedAt);
    };
    node.mesh.subscribe(subscriber, channel, done, asked === null ? {} : { since: asked });
    if (!this.stopped) this.stay(roamer, subscriber, node);
  }

  private stay(roamer: ReconnectingClient, subscriber: SimSubscriber, node: SimNode): void {
    this.time.at(this.time.now + this.random.exponential(this.shape.stayMs), node, () => {
      if (roamer.subscriber !== subscriber || this.stopped) return;
      this.leave(roamer, subscriber);
    });
  }

  private leave(roamer: ReconnectingClient, subscriber: SimSubscriber): void {
    for (const subscription of [...subscriber.subscriptions.values()]) this.ledger.ended(subscription);
    subscriber.node.mesh.unsubscribeAll(subscriber);
    if (roamer.subscriber === subscriber) this.disconnected(roamer);
  }

  /** Records a disconnect and schedules a reconnect, even if the workload has stopped. */
  private disconnected(roamer: ReconnectingClient): void {
    this.book.gone(roamer);
    roamer.subscriber = null;
    roamer.subscription = null;
    this.connectLater(roamer);
  }

  /** Disconnects the node's clients. */
  drain(node: SimNode): void {
    for (const roamer of this.book.roamers) if (roamer.subscriber?.node === node) this.leave(roamer, roamer.subscriber);
  }
  end(node: SimNode): void {
    for (const roamer of this.book.roamers) {
      if (roamer.subscriber?.node !== node) continue;
      for (const subscription of [...roamer.subscriber.subscriptions.values()]) this.ledger.ended(subscription);
      this.disconnected(roamer);
    }
  }

  subscribersOf(node: SimNode): SimSubscriber[] {
    return this.book.roamers.flatMap(({ subscriber }) => (subscriber?.node === node ? [subscriber] : []));
  }

  // ── Receiving ──

  deliver(node: SimNode, message: Message, audience: ChannelSubscribers): Delivered {
    const { size } = audience.subscribers;
    const id = new DataView(message.data.buffer, message.data.byteOffset).getUint32(0);
    if (message.position === undefined)
      this.ledger.breach(
        'messages have a position',
        `${node.name} delivered h#${id} without a position`,
        message.channel,
      );
    if (message.binary !== (id % 2 === 0) || !this.book.isMessage(id))
      this.ledger.breach('message integrity', `${node.name} delivered h#${id} with different content`);
    this.book.handedTo(message, size);
    for (const subscriber of audience.subscribers as ReadonlySet<SimSubscriber>) {
      if (isPatternName(audience.channel)) this.book.gotByPattern(id, audience.channel, subscriber);
      else this.hand(node, message, subscriber);
    }
    return { success: size, fail: 0 };
  }

  private hand(node: SimNode, message: Message, subscriber: SimSubscriber): void {
    const roamer = this.book.roamers.find((one) => one.subscriber === subscriber);
    if (roamer === undefined) {
      this.ledger.breach(
        'delivery only to subscribers',
        `${subscriber.id} received a message after it disconnected`,
        message.channel,
      );
      return;
    }
    // A new client has no guarantee until its subscribe is acknowledged, so ignore the message.
    if (roamer.subscription === null && roamer.position === null) return;
    if (roamer.subscription !== null) return this.book.got(roamer, node, message);
    this.ledger.breach(
      'replay precedes live messages',
      `${roamer.name} received a live message before its replay`,
      message.channel,
    );
  }

  // ── Convergence ──

  /** Returns null if all clients have resubscribed; otherwise returns the reason. */
  unsettled(): string | null {
    for (const { name, subscription, subscriber } of this.book.roamers) {
      if (subscriber === null) return `${name} is not connected`;
      if (subscription === null || subscription.ackedAt === NEVER) return `${name} is not subscribed`;
    }
    return null;
  }
}
