/** The base workload. Clients on every node subscribe, unsubscribe and publish at random. */

import { patternName } from '../../core/channels/pattern.js';
import type { Message } from '../../core/message/message.js';
import type { ChannelSubscribers, Delivered } from '../../core/ports.js';
import { type DeliveryModel, NEVER, type Publication, SimSubscriber } from '../oracle/delivery-model.js';
import type { Campaign, Load } from '../scenario/workloads.js';
import type { SeededRandom } from '../world/random.js';
import type { SimNode } from '../world/sim-node.js';
import type { VirtualTime } from '../world/time.js';

/** The length of the payload prefix that holds the publication ID. */
const ID_BYTES = 4;
const OFFLINE_USERS_PER_CALL = 1000;

/** An additional workload (history-load.ts, presence-load.ts, memory-maps.ts). */
export interface OtherLoad {
  /** Returns true if this workload handles deliveries on the channel. */
  has(channel: string): boolean;
  deliver(node: SimNode, message: Message, localSubscribers: ChannelSubscribers): Delivered;
  drain(node: SimNode): void;
  end(node: SimNode): void;
  subscribersOf(node: SimNode): SimSubscriber[];
  /** Returns the channels of the node's other clients, which the delivery oracle does not track. */
  channelsOf?(node: SimNode): string[];
}

export class Workload {
  stopped = false;
  /** The history and presence workloads, if the scenario has them. */
  readonly others: OtherLoad[] = [];
  readonly channels: readonly string[];
  private readonly random: SeededRandom;
  private readonly patternRandom: SeededRandom;
  private readonly subscribers = new Map<SimNode, SimSubscriber[]>();
  private readonly drained = new Set<SimNode>();
  /** The sites, by index, that publish continuously to one channel. */
  private readonly hot: { readonly site: number; readonly channel: string }[] = [];

  constructor(
    private readonly load: Load,
    private readonly time: VirtualTime,
    private readonly oracle: DeliveryModel,
    stream: (name: string) => SeededRandom,
    sites: number,
  ) {
    const random = stream('workload');
    this.random = random;
    this.patternRandom = stream('workload of patterns');
    this.channels = Array.from({ length: load.channels }, (_, i) => `c${i}`);
    for (const channel of this.channels) oracle.channels.add(channel);
    for (let i = 0; i < load.hot; i++)
      this.hot.push({ site: random.below(sites), channel: random.pick(this.channels) });
  }

  /** Starts the clients of a new process without waiting for it to become ready. */
  begin(node: SimNode): void {
    const { load, random } = this;
    const subscribers = Array.from(
      { length: load.subscribers },
      (_, i) => new SimSubscriber(`${node.name}#${i}`, node, random.chance(load.brokenShare)),
    );
    this.subscribers.set(node, subscribers);
    this.repeat(node, load.churnMs, () => this.churn(node));
    this.repeat(node, load.publishMs, () => this.publishSome(node));
    if (load.patterns.length > 0) {
      this.repeat(node, load.patternChurnMs, () => this.churnPatterns(node), this.patternRandom);
    }
    for (const { site, channel } of this.hot) {
      if (site === node.site.index) this.repeat(node, load.hotMs, () => this.publish(node, channel));
    }
    if (load.campaign?.site === node.site.index) this.scheduleCampaign(node, load.campaign);
  }

  private scheduleCampaign(node: SimNode, { startMs, calls, callMs }: Campaign): void {
    for (let call = 0; call < calls; call++) {
      this.time.at(Math.max(this.time.now, startMs) + Math.max(0, call - calls / 2) * callMs, node, () => {
        for (let user = 0; user < OFFLINE_USERS_PER_CALL; user++) {
          const { channel } = this.publish(node, `u${call}.${user}`);
          // The periodic and final checks would take too long with these channels.
          this.oracle.channels.delete(channel);
        }
        for (let i = call; i < this.channels.length; i += calls) this.publish(node, this.channels[i]);
      });
    }
  }

  private repeat(node: SimNode, meanMs: number, act: () => void, random = this.random): void {
    this.time.at(this.time.now + random.exponential(meanMs), node, () => {
      if (this.stopped) return;
      act();
      this.repeat(node, meanMs, act, random);
    });
  }

  private churn(node: SimNode): void {
    this.churnOne(node, this.channels, this.random);
  }

  private churnPatterns(node: SimNode): void {
    this.churnOne(node, this.load.patterns.map(patternName), this.patternRandom);
  }

  private churnOne(node: SimNode, names: readonly string[], random: SeededRandom): void {
    if (this.drained.has(node)) return;
    if (!this.oracle.readyAt.has(node) && !random.chance(0.05)) return;
    const subscriber = random.pick(this.subscribers.get(node)!);
    const name = random.pick(names);
    if (!subscriber.subscriptions.has(name)) return this.subscribe(subscriber, name, random);
    if (random.chance(0.6)) this.unsubscribe(subscriber, name);
    // Sometimes resubscribe immediately, so that the registration, its removal and the next registration are in flight
    // together.
    if (!subscriber.subscriptions.has(name) && random.chance(0.3)) this.subscribe(subscriber, name, random);
  }

  /** Subscribes one of the node's clients to the channel and returns it. Returns null if the node is drained. */
  subscribeOn(node: SimNode, channel: string, random: SeededRandom): SimSubscriber | null {
    if (this.drained.has(node)) return null;
    const subscriber = random.pick(this.subscribers.get(node)!);
    if (!subscriber.subscriptions.has(channel)) this.subscribe(subscriber, channel, random);
    return subscriber;
  }

  private subscribe(subscriber: SimSubscriber, channel: string, random: SeededRandom): void {
    const subscription = this.oracle.subscribing(subscriber, channel);
    const allowDegraded = random.chance(this.load.degradedShare);
    subscriber.node.mesh.subscriptions.subscribe(
      subscriber,
      channel,
      (outcome) => this.oracle.answered(subscription, outcome),
      {
        allowDegraded,
      },
    );
  }

  unsubscribe(subscriber: SimSubscriber, channel: string): void {
    const subscription = subscriber.subscriptions.get(channel);
    if (subscription === undefined) return;
    this.oracle.ended(subscription);
    if (!subscriber.node.mesh.subscriptions.unsubscribe(subscriber, channel) && subscription.ackedAt !== NEVER)
      this.oracle.reportViolation(
        'subscriptions persist',
        `${subscriber.id} was no longer subscribed to ${channel}`,
        channel,
      );
  }

  /** Disconnects the node's clients and stops new subscriptions on it. */
  drain(node: SimNode): void {
    this.drained.add(node);
    for (const other of this.others) other.drain(node);
    for (const subscriber of this.subscribers.get(node) ?? []) {
      for (const subscription of [...subscriber.subscriptions.values()]) this.oracle.ended(subscription);
      node.mesh.subscriptions.unsubscribeAll(subscriber);
    }
  }

  /** Ends the subscriptions of a process that has exited. */
  end(node: SimNode): void {
    for (const other of this.others) other.end(node);
    for (const subscriber of this.subscribers.get(node) ?? []) {
      for (const subscription of [...subscriber.subscriptions.values()]) this.oracle.ended(subscription);
    }
  }

  private publishSome(node: SimNode): void {
    if (!this.oracle.readyAt.has(node) && !this.random.chance(0.05)) return;
    const channel = this.random.pick(this.channels);
    for (let left = this.random.integer(1, this.load.burst); left > 0; left--) this.publish(node, channel);
  }

  publish(node: SimNode, channel: string, key?: string): Publication {
    const publication = this.oracle.publishing(node, channel);
    const { id } = publication;
    const data = new Uint8Array(ID_BYTES + this.random.below(this.load.maxPayload));
    new DataView(data.buffer).setUint32(0, id);
    const refused = node.mesh.publish({ channel, data, binary: id % 2 === 0 }, { key }, (result) => {
      if (result.kind === 'duplicate') publication.duplicateAt = this.oracle.moment();
      if (result.kind === 'duplicate' || result.kind === 'refused') this.oracle.refused(publication, result.kind);
      else this.oracle.done(publication, result);
    });
    if (refused !== null) this.oracle.refused(publication, refused.text);
    return publication;
  }

  /** Delivers a message to the node's subscribers. */
  deliver(node: SimNode, message: Message, localSubscribers: ChannelSubscribers): Delivered {
    const { subscribers } = localSubscribers;
    const { data, channel, binary } = message;
    const other = this.others.find((one) => one.has(channel));
    if (other !== undefined) return other.deliver(node, message, localSubscribers);
    const id = new DataView(data.buffer, data.byteOffset).getUint32(0);
    const publication = this.oracle.publications[id];
    if (publication?.channel !== channel || binary !== (id % 2 === 0))
      this.oracle.reportViolation('message integrity', `${node.name} delivered #${id} with different content`, channel);
    let success = 0;
    for (const subscriber of subscribers) {
      // The oracle tracks only SimSubscribers. Subscribers that a test creates receive the message directly.
      const tracked = subscriber instanceof SimSubscriber;
      if (
        tracked ? this.oracle.delivered(node, id, localSubscribers.channel, subscriber) : subscriber.onMessage(message)
      )
        success++;
    }
    return { success, fail: subscribers.size - success };
  }

  subscribersOf(node: SimNode): readonly SimSubscriber[] {
    const own = this.subscribers.get(node) ?? [];
    return this.others.length === 0 ? own : [...own, ...this.others.flatMap((other) => other.subscribersOf(node))];
  }
}
