/** Tracks the local subscribers of each channel and pattern, and the subscribes that wait for confirmation (rule 5). */

import { nameBytes } from '../channels/channel-name.js';
import { isPatternName } from '../channels/pattern.js';
import { channelOfPresenceLog } from '../channels/presence-log-name.js';
import type { Tuning } from '../mesh-options.js';
import { decodeExclusion } from '../message/exclusion.js';
import type { HoldOptions, Message, SubscribeOptions, SubscribeOutcome } from '../message/message.js';
import { recordDrop } from '../monitoring/drop-reasons.js';
import type { Clock, Delivered, LocalDelivery, Meter, Ports, PresenceIdentity, Subscriber } from '../ports.js';
import { SmallSet } from '../util/small-set.js';
import { timeoutAfterIo } from '../util/timeout.js';
import { CHANNEL_BYTES, type ChannelState, LocalSubscribers, type PendingSubscribe } from './channel-state.js';
import type { ChannelTable } from './channel-table.js';
import { HeldSubscriptions, type HeldUsage } from './held-subscriptions.js';

/** Connects the registry to interest registration (interest.ts), history and presence. */
export interface Registrar {
  want(channel: ChannelState): void;
  unwant(channel: ChannelState): void;
  /** Returns true if a subscribe to the channel can be confirmed now. */
  acknowledged(channel: ChannelState): boolean;
  /** Returns the number of channels that the subscriber is about to join, which count toward its limit. */
  reserved(subscriber: Subscriber): number;
  /** Called when the subscriber joins or leaves the channel. */
  joined(channel: ChannelState, subscriber: Subscriber, identity?: PresenceIdentity): void;
  left(channel: ChannelState, subscriber: Subscriber): void;
  /** Returns false while a presence query could miss the subscriber. `reevaluate` is called when that changes. */
  isListed(channel: ChannelState, subscriber: Subscriber): boolean;
  /** Returns the memory that history and presence use for this node's subscriptions. */
  otherBytes?(): number;
}

/** The approximate memory use of a subscription, and of a subscribe that waits for confirmation. */
const SUBSCRIPTION_BYTES = 250;

type Done = (outcome: SubscribeOutcome) => void;

const NOBODY: Delivered = { success: 0, fail: 0 };
const KNOWN: SubscribeOutcome = { ok: true, degraded: false };
const CLOSED: SubscribeOutcome = { ok: false, reason: 'closed' };
const TIMEOUT: SubscribeOutcome = { ok: false, reason: 'timeout' };

export class SubscriptionRegistry {
  /** The numbers of channels and patterns with a subscriber, and of their subscriptions. */
  channelCount = 0;
  patternCount = 0;
  subscriptionCount = 0;
  /** The memory of long names. The channel keeps one copy, and each subscriber usually keeps another. */
  private namesBytes = 0;
  /** The channels and patterns of each subscriber. */
  private readonly joined = new Map<Subscriber, SmallSet<ChannelState>>();
  /** The few subscribers that have a `gap` callback. */
  private readonly gapListeners = new Set<Subscriber>();
  /** The pending subscribes in insertion order, which is also deadline order. */
  private readonly waits = new Set<PendingSubscribe>();
  private readonly heldUsage: HeldUsage = new Map();
  /** True while the timeout timer is running. */
  private watching = false;

  constructor(
    private readonly channels: ChannelTable,
    private readonly registrar: Registrar,
    private readonly sockets: LocalDelivery,
    private readonly clock: Clock,
    private readonly ports: Pick<Ports, 'log' | 'usage'> & { readonly meter: Pick<Meter, 'count'> },
    private readonly limits: Pick<Tuning, 'subscribeTimeoutMs' | 'subscriptionBytes' | 'maxPatterns'>,
  ) {}

  get waiting(): number {
    return this.waits.size;
  }

  get oldestWait(): PendingSubscribe | undefined {
    return this.waits.values().next().value;
  }

  subscribe(subscriber: Subscriber, name: string, options: SubscribeOptions, done: Done): void {
    this.join(subscriber, name, options, false, done);
  }

  /**
   * Like `subscribe`, but a new subscriber receives no messages until `resume`, and stays in the channel if the
   * confirmation fails.
   */
  joinPaused(subscriber: Subscriber, name: string, options: SubscribeOptions, done: Done): void {
    this.join(subscriber, name, options, true, done);
  }

  private join(subscriber: Subscriber, name: string, options: SubscribeOptions, isPaused: boolean, done: Done): void {
    const known = this.channels.find(name);
    const fresh = !known?.localSubscribers?.has(subscriber) && !known?.localSubscribers?.paused?.has(subscriber);
    if (fresh && !this.mayHaveMore(subscriber, name, done)) return;
    if (
      fresh &&
      isPatternName(name) &&
      this.patternsOf(subscriber) >= (subscriber.maxPatterns ?? Number.POSITIVE_INFINITY)
    ) {
      return this.refuse(subscriber, 'too_many_patterns', 'pattern_limit', done);
    }
    if (!known?.localSubscribers && isPatternName(name) && this.patternCount >= this.limits.maxPatterns)
      return this.refuse(subscriber, 'too_many_patterns', 'node_limit', done);
    const isRepeatedWait = known?.localSubscribers?.waits?.has(subscriber) ?? false;
    if ((fresh || isRepeatedWait) && !this.hasRoom(subscriber, done)) return;
    const channel = known ?? this.channels.get(name);
    const localSubscribers = this.localSubscribersOf(channel);
    if (fresh) this.add(subscriber, channel, options, isPaused);
    this.wait(subscriber, channel, localSubscribers, fresh && !isPaused, options, done);
  }

  /** Stops delivery to a subscriber, which stays in the channel and in its presence list. */
  pause(subscriber: Subscriber, name: string): void {
    const localSubscribers = this.channels.find(name)?.localSubscribers;
    if (!localSubscribers?.has(subscriber)) return;
    this.detach(subscriber, localSubscribers);
    this.attach(subscriber, localSubscribers, true);
  }

  resume(subscriber: Subscriber, name: string, hold?: HoldOptions): void {
    const localSubscribers = this.channels.find(name)?.localSubscribers;
    if (!localSubscribers?.paused?.has(subscriber)) return;
    this.detach(subscriber, localSubscribers);
    this.attach(subscriber, localSubscribers, false, hold);
  }

  private attach(
    subscriber: Subscriber,
    localSubscribers: LocalSubscribers,
    isPaused: boolean,
    hold?: HoldOptions,
  ): void {
    if (isPaused) localSubscribers.paused = (localSubscribers.paused ?? new Set()).add(subscriber);
    else if (hold === undefined) this.goLive(subscriber, localSubscribers);
    else {
      localSubscribers.held ??= new HeldSubscriptions(this.heldUsage);
      localSubscribers.held.add(subscriber, hold);
    }
  }

  private detach(subscriber: Subscriber, localSubscribers: LocalSubscribers): void {
    if (localSubscribers.subscribers.delete(subscriber)) this.sockets.left(localSubscribers, subscriber);
    else if (!localSubscribers.paused?.delete(subscriber)) this.takeHeld(subscriber, localSubscribers);
    else if (localSubscribers.paused.size === 0) localSubscribers.paused = null;
  }

  /**
   * Starts live delivery for a subscription that was made with `hold`, and returns the held messages. Returns null if
   * the subscription has ended or the subscriber is closing.
   */
  release(subscriber: Subscriber, name: string): readonly Message[] | null {
    const localSubscribers = this.channels.find(name)?.localSubscribers;
    if (!localSubscribers?.has(subscriber) || subscriber.isOpen === false) return null;
    if (!localSubscribers.held?.has(subscriber)) return [];
    const messages = this.takeHeld(subscriber, localSubscribers);
    this.goLive(subscriber, localSubscribers);
    return messages;
  }

  private takeHeld(subscriber: Subscriber, localSubscribers: LocalSubscribers): readonly Message[] {
    const held = localSubscribers.held!;
    const messages = held.take(subscriber);
    if (held.size === 0) localSubscribers.held = null;
    return messages;
  }

  private goLive(subscriber: Subscriber, localSubscribers: LocalSubscribers): void {
    localSubscribers.subscribers.add(subscriber);
    this.sockets.joined(localSubscribers, subscriber);
  }

  /** Calls `done` now if the subscription is already confirmed, and otherwise queues it. */
  private wait(
    subscriber: Subscriber,
    channel: ChannelState,
    localSubscribers: LocalSubscribers,
    fresh: boolean,
    { allowDegraded = false }: SubscribeOptions,
    done: Done,
  ): void {
    if (this.registrar.acknowledged(channel) && this.registrar.isListed(channel, subscriber)) return done(KNOWN);
    const deadline = this.clock.now() + this.limits.subscribeTimeoutMs;
    const wait = { subscriber, channel, localSubscribers, deadline, fresh, allowDegraded, done, over: false };
    localSubscribers.waits ??= new Map();
    const mine = localSubscribers.waits.get(subscriber);
    if (mine) mine.push(wait);
    else localSubscribers.waits.set(subscriber, [wait]);
    this.waits.add(wait);
    if (!this.watching) this.watch(this.limits.subscribeTimeoutMs);
  }

  private refuse(
    { id, presence }: Subscriber,
    drop: string,
    reason: 'limit' | 'pattern_limit' | 'node_limit',
    done: Done,
  ): void {
    const limit = drop === 'too_many_patterns' && reason === 'node_limit' ? 'cluster.maxPatterns' : undefined;
    recordDrop(this.ports, drop, { client: id, user: presence?.user, limit });
    done({ ok: false, reason });
  }

  /** Returns false, and calls `done` with the failure, if subscriptions have used up the node's memory for them. */
  hasRoom(subscriber: Subscriber, done: Done): boolean {
    if (!this.isFull) return true;
    this.refuse(subscriber, 'too_many_channels', 'node_limit', done);
    return false;
  }

  /**
   * Returns false, and calls `done` with the failure, if the subscriber has reached `maxSubscriptions`. The join and
   * leave events of a channel are part of the subscription to that channel, so they do not count.
   */
  mayHaveMore(subscriber: Subscriber, name: string, done: Done): boolean {
    const { maxSubscriptions = Number.POSITIVE_INFINITY } = subscriber;
    const joined = this.joined.get(subscriber);
    let mine = (joined?.size ?? 0) + this.registrar.reserved(subscriber);
    if (mine < maxSubscriptions || channelOfPresenceLog(name) !== null) return true;
    for (const channel of joined ?? [])
      if (channelOfPresenceLog(channel.name) !== null && --mine < maxSubscriptions) return true;
    this.refuse(subscriber, 'too_many_subscriptions', 'limit', done);
    return false;
  }

  private patternsOf(subscriber: Subscriber): number {
    let patterns = 0;
    for (const { pattern } of this.joined.get(subscriber) ?? []) if (pattern !== null) patterns++;
    return patterns;
  }

  /**
   * Returns the subscribers that would receive a message on the channel. With `byPattern`, it returns only pattern
   * subscribers.
   */
  matching(name: string, byPattern = false): ReadonlySet<Subscriber> {
    const all = new Set(byPattern ? null : this.channels.find(name)?.localSubscribers?.all());
    for (const { localSubscribers } of this.channels.matching(name))
      for (const one of localSubscribers?.all() ?? []) all.add(one);
    return all;
  }

  /** Returns the gap listeners with a subscription that satisfies `concerns`. */
  gapListenersFor(concerns: (name: string) => boolean): Subscriber[] {
    return [...this.gapListeners].filter((one) => this.channelsOf(one).some(concerns));
  }

  /** Yields the client IDs of all subscribers. */
  *ids(): Iterable<string> {
    for (const { id } of this.joined.keys()) yield id;
  }

  isSubscribed(subscriber: Subscriber, name: string): boolean {
    return this.channels.find(name)?.localSubscribers?.has(subscriber) ?? false;
  }

  /** Like `isSubscribed`, but also true for a paused subscriber. */
  hasJoined(subscriber: Subscriber, name: string): boolean {
    const channel = this.channels.find(name);
    return channel !== undefined && this.joined.get(subscriber)?.has(channel) === true;
  }

  /** Returns true if the subscriber is not in the channel, and the cluster already routes the channel to this node. */
  confirmsNew(subscriber: Subscriber, name: string): boolean {
    const channel = this.channels.find(name);
    return (
      !!channel?.localSubscribers && !channel.localSubscribers.has(subscriber) && this.registrar.acknowledged(channel)
    );
  }

  /** Returns null if the subscriber is paused or not subscribed. */
  deliveryOf(subscriber: Subscriber, name: string): 'live' | 'held' | null {
    const localSubscribers = this.channels.find(name)?.localSubscribers;
    return localSubscribers?.held?.has(subscriber) ? 'held' : localSubscribers?.has(subscriber) ? 'live' : null;
  }

  private get isFull(): boolean {
    const bytes = this.channelCount * CHANNEL_BYTES + (this.subscriptionCount + this.waits.size) * SUBSCRIPTION_BYTES;
    return bytes + this.namesBytes + (this.registrar.otherBytes?.() ?? 0) >= this.limits.subscriptionBytes;
  }

  private countAudience(channel: ChannelState, by: 1 | -1): void {
    this.namesBytes += by * nameBytes(channel.name);
    if (channel.pattern === null) this.channelCount += by;
    else this.patternCount += by;
  }

  private add(
    subscriber: Subscriber,
    channel: ChannelState,
    { hold, presence }: SubscribeOptions,
    isPaused: boolean,
  ): void {
    this.subscriptionCount++;
    this.namesBytes += nameBytes(channel.name);
    let channels = this.joined.get(subscriber);
    if (channels === undefined) {
      channels = new SmallSet();
      this.joined.set(subscriber, channels);
    }
    channels.add(channel);
    if (subscriber.gap !== undefined) this.gapListeners.add(subscriber);
    this.attach(subscriber, channel.localSubscribers!, isPaused, hold);
    this.registrar.joined(channel, subscriber, presence);
  }

  private localSubscribersOf(channel: ChannelState): LocalSubscribers {
    if (channel.localSubscribers === null) {
      channel.localSubscribers = new LocalSubscribers(channel.name);
      this.countAudience(channel, 1);
      this.registrar.want(channel);
    }
    return channel.localSubscribers;
  }

  /**
   * Removes a subscription. A pending subscribe fails with the outcome `why` after the removal, so its callback
   * can retry immediately.
   */
  unsubscribe(subscriber: Subscriber, name: string, why = CLOSED): boolean {
    const channel = this.channels.find(name);
    const mine = this.joined.get(subscriber);
    if (channel === undefined || !mine?.delete(channel)) return false;
    if (mine.size === 0) {
      this.joined.delete(subscriber);
      this.gapListeners.delete(subscriber);
    }
    this.remove(subscriber, channel, why);
    return true;
  }

  channelsOf(subscriber: Subscriber): string[] {
    return [...(this.joined.get(subscriber) ?? [])].map((channel) => channel.name);
  }

  private remove(subscriber: Subscriber, channel: ChannelState, why: SubscribeOutcome): void {
    const localSubscribers = channel.localSubscribers!;
    this.subscriptionCount--;
    this.namesBytes -= nameBytes(channel.name);
    this.detach(subscriber, localSubscribers);
    this.registrar.left(channel, subscriber);
    this.endIfEmpty(channel, localSubscribers);
    this.endWaitsOf(subscriber, localSubscribers, why);
  }

  private endIfEmpty(channel: ChannelState, localSubscribers: LocalSubscribers): void {
    if (localSubscribers.size > 0 || localSubscribers.paused !== null || channel.localSubscribers !== localSubscribers)
      return;
    channel.localSubscribers = null;
    this.countAudience(channel, -1);
    this.registrar.unwant(channel);
  }

  /** Fails all pending subscribes. */
  stop(): void {
    for (const wait of this.waits) this.end(wait, CLOSED);
  }

  /** Delivers a message locally, once per matching subscription. */
  deliver(channel: ChannelState | undefined, message: Message): Delivered {
    const delivered = this.deliverToChannel(channel, message);
    return this.deliverToPatterns(message, delivered);
  }

  deliverToChannel(channel: ChannelState | undefined, message: Message): Delivered {
    const localSubscribers = channel?.localSubscribers ?? null;
    return localSubscribers === null || localSubscribers.size === 0
      ? NOBODY
      : this.deliverTo(localSubscribers, decodeExclusion(message));
  }

  private deliverTo(localSubscribers: LocalSubscribers, message: Message): Delivered {
    if (message.isErased) return NOBODY;
    // Hold the message first, because a subscriber's callback may publish the next one.
    const held = localSubscribers.held?.deliver(message) ?? NOBODY;
    if (held.success > 0) this.ports.meter.count('deliveries_total', held.success);
    const live = this.sockets.deliver(localSubscribers, message);
    this.ports.usage?.delivered(message.channel, held.success + live.success);
    return held === NOBODY ? live : { success: held.success + live.success, fail: held.fail + live.fail };
  }

  /** Delivers to pattern subscribers and adds their counts to `before`. */
  deliverToPatterns(message: Message, before = NOBODY): Delivered {
    const patterns = this.channels.matching(message.channel);
    if (patterns.length === 0) return before;
    let { success, fail } = before;
    for (const { localSubscribers } of patterns) {
      if (localSubscribers === null) continue;
      const delivered = this.deliverTo(localSubscribers, decodeExclusion(message));
      success += delivered.success;
      fail += delivered.fail;
    }
    return { success, fail };
  }

  /** Confirms the channel's pending subscribes if its registration is now acknowledged. */
  reevaluate(channel: ChannelState): void {
    const localSubscribers = channel.localSubscribers;
    if (!localSubscribers?.waits || !this.registrar.acknowledged(channel)) return;
    for (const subscriber of localSubscribers.waits.keys())
      if (this.registrar.isListed(channel, subscriber)) this.endWaitsOf(subscriber, localSubscribers, KNOWN);
  }

  /** Re-evaluates all pending subscribes after the view is acknowledged or the owners change. */
  reevaluateAll(): void {
    for (const wait of [...this.waits]) if (!wait.over) this.reevaluate(wait.channel);
  }

  private endWaitsOf(subscriber: Subscriber, localSubscribers: LocalSubscribers, outcome: SubscribeOutcome): void {
    for (const wait of [...(localSubscribers.waits?.get(subscriber) ?? [])]) this.end(wait, outcome);
  }

  private end(wait: PendingSubscribe, outcome: SubscribeOutcome): void {
    if (wait.over) return;
    wait.over = true;
    this.waits.delete(wait);
    const { localSubscribers, subscriber } = wait;
    const mine = localSubscribers.waits!.get(subscriber)!;
    mine.splice(mine.indexOf(wait), 1);
    if (mine.length === 0) localSubscribers.waits!.delete(subscriber);
    if (localSubscribers.waits!.size === 0) localSubscribers.waits = null;
    wait.done(outcome);
  }

  private watch(ms: number): void {
    this.watching = true;
    timeoutAfterIo(this.clock, ms, () => this.endWaits());
  }

  private endWaits(): void {
    const now = this.clock.now();
    for (const wait of this.waits) {
      if (wait.deadline > now) return this.watch(wait.deadline - now);
      if (wait.allowDegraded) this.end(wait, { ok: true, degraded: true });
      else if (wait.fresh) this.unsubscribe(wait.subscriber, wait.channel.name, TIMEOUT);
      else this.end(wait, TIMEOUT);
    }
    this.watching = false;
  }
}
