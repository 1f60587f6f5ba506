/**
 * One subscriber's subscription to one channel. It handles one request at a time, so overlapping requests have the same
 * effect as consecutive ones. A callback may subscribe or unsubscribe, so each method updates the state before it calls one.
 */
import { invariant } from '../../errors.js';
import type { ConsumerSubscription } from '../history/consumers/client/subscriptions.js';
import type {
  ConsumerOptions,
  HoldOptions,
  SubscribeFailure,
  SubscribeOutcome,
  SubscriptionEnd,
} from '../message/message.js';
import { type Format, PLAIN, type Start, type SubscriptionRecord } from '../message/subscription-record.js';
import type { ReplaySubscriber } from '../ports.js';
import { decide } from './decision.js';
import { startingAtLatest } from './latest.js';
import { Opening, type Request } from './opening.js';
import { type Phase, transition } from './phase.js';
import { setRecord, sharedRecord } from './records.js';
import type { Subscriptions } from './subscriptions.js';

const CLOSED: SubscribeFailure = { ok: false, reason: 'closed' };

interface WaitingRequest extends Request {
  readonly deadline: number;
}

export class Subscription implements SubscriptionRecord {
  start: Start;
  format: Format;
  phase: Phase;
  consumer: ConsumerSubscription | null = null;
  /** The request in progress. */
  private opening: Opening | null = null;
  private waiting: WaitingRequest[] | null = null;
  private isDraining = false;
  /** True if a request has succeeded, so that the subscriber must be notified when the subscription ends. */
  private isConfirmed: boolean;
  /** The consumer of that request, whose `notify` reports the end. */
  private confirmedConsumer: ConsumerOptions | undefined;
  /** Why the subscription ended while its replacement was opening. It is reported only if the replacement fails. */
  private endReason: SubscriptionEnd | null = null;

  /** Replaces the subscriber's constant record, if it is subscribed. */
  constructor(
    readonly owner: Subscriptions,
    readonly subscriber: ReplaySubscriber,
    readonly name: string,
  ) {
    const { start, format } = subscriber.records?.get(name) ?? PLAIN;
    this.start = start;
    this.format = format;
    this.phase = owner.registry.deliveryOf(subscriber, name) ?? 'opening';
    this.isConfirmed = this.phase !== 'opening';
    setRecord(subscriber, name, this);
  }

  // ── requests ──

  request(request: Request): void {
    if (this.opening === null) this.open(request);
    else if (this.owner.registry.hasRoom(this.subscriber, request.done)) this.enqueue(request, 'push');
  }

  private enqueue(request: Request, where: 'push' | 'unshift'): void {
    const { clock, tuning } = this.owner.host.context;
    this.waiting ??= [];
    this.waiting[where]({ ...request, deadline: clock.now() + tuning.subscribeTimeoutMs });
    this.owner.waitingRequests++;
  }

  private open(request: Request): void {
    const { subscriber, name } = this;
    const kind = this.owner.kindOf(name);
    const options =
      this.phase === 'opening' ? startingAtLatest(subscriber, name, kind, request.options) : request.options;
    const plan = decide(name, kind, this, options);
    if ('ok' in plan) return this.refuse(request, plan);
    this.opening = new Opening(this, { ...request, options }, plan);
    this.opening.run();
  }

  private refuse({ done }: Request, failure: SubscribeFailure): void {
    this.compact();
    done(failure);
  }

  /** Ends the request in progress. A failure leaves the earlier subscription as it was, unless that has been given up. */
  finish(outcome: SubscribeOutcome): void {
    const { opening, subscriber, name } = this;
    invariant(opening !== null, 'a subscribe request finishes once');
    if (outcome.ok) {
      invariant(this.phase !== 'opening', 'a confirmed subscription has started');
      this.isConfirmed = true;
      this.confirmedConsumer = this.consumer?.consumer;
      this.endReason = null;
    } else if (opening.isAccepted || !this.owner.registry.isSubscribed(subscriber, name))
      return this.end(this.endReason ?? 'interrupted', outcome);
    this.opening = null;
    opening.stop();
    this.compact();
    opening.request.done(outcome);
    this.drain(outcome);
  }

  /** Starts the waiting requests. Those that have already waited through a timeout do not wait for another one. */
  private drain(previous: SubscribeOutcome): void {
    if (this.isDraining) return;
    this.isDraining = true;
    while (this.opening === null && this.waiting !== null) {
      const request = this.waiting.shift()!;
      if (this.waiting.length === 0) this.waiting = null;
      this.owner.waitingRequests--;
      const isLate = request.deadline <= this.owner.host.context.clock.now();
      if (!previous.ok && previous.reason === 'timeout' && isLate) this.refuse(request, previous);
      else this.open(request);
    }
    this.isDraining = false;
  }

  /** Replaces this object with a constant record if no state would be lost. */
  private compact(): void {
    const { subscriber, name } = this;
    if (this.opening !== null || this.waiting !== null || this.phase === 'replaying') return;
    const shared = sharedRecord(this);
    if (shared !== null && subscriber.records?.get(name) === this) setRecord(subscriber, name, shared);
  }

  // ── phases ──

  get isReplaying(): boolean {
    return this.phase === 'replaying';
  }

  /** Stops the earlier delivery, if any, and gives the subscription a new start. */
  restart(phase: Phase, start: Start, format: Format, consumer: ConsumerSubscription | null): void {
    this.phase = transition(this.phase, phase);
    this.owner.missingLatest.delete(this.subscriber, this.name);
    this.owner.registry.pause(this.subscriber, this.name);
    if (this.consumer !== null && this.consumer !== consumer) this.owner.consumers.close(this.consumer);
    this.start = start;
    this.format = format;
    this.consumer = consumer;
  }

  endReplay(hold: HoldOptions | undefined): void {
    invariant(this.phase === 'replaying', 'live messages follow a replay');
    this.phase = transition(this.phase, hold ? 'held' : 'live');
    this.owner.registry.resume(this.subscriber, this.name, hold);
  }

  released(): void {
    if (this.phase === 'held') this.phase = transition(this.phase, 'live');
  }

  setFormat(format: Format): void {
    if (format === this.format) return;
    this.format = format;
    if (this.phase !== 'live') return;
    // The fan-out groups sockets by their format when they join it.
    this.owner.registry.pause(this.subscriber, this.name);
    this.owner.registry.resume(this.subscriber, this.name);
  }

  // ── ending ──

  consumerEnded(consumer: ConsumerSubscription, why: SubscriptionEnd): void {
    if (consumer === this.consumer) this.interrupt(why);
    else this.finish(CLOSED);
  }

  interruptAfterDelivery(): void {
    this.owner.undelivered.add(this);
  }

  /** Ends the subscription and tells the subscriber why. Requests that have not taken effect yet continue. */
  interrupt(why: SubscriptionEnd): void {
    const { opening } = this;
    if (opening?.plan.action === 'replace' && !opening.isAccepted) {
      this.endReason = why;
      return this.restart('opening', 'now', this.format, null);
    }
    if (opening?.plan.action === 'keep') {
      this.opening = null;
      opening.stop();
      this.enqueue(opening.request, 'unshift');
    }
    this.end(why, CLOSED);
  }

  /** Ends the subscription and fails all its requests. */
  unsubscribe(): void {
    const waiting = this.waiting ?? [];
    this.waiting = null;
    this.owner.waitingRequests -= waiting.length;
    this.end(null, CLOSED);
    for (const { done } of waiting) done(CLOSED);
  }

  private end(why: SubscriptionEnd | null, failure: SubscribeFailure): void {
    const { opening, subscriber, name } = this;
    const notice = this.isConfirmed ? why : null;
    const consumer = this.confirmedConsumer;
    this.opening = null;
    this.isConfirmed = false;
    this.confirmedConsumer = undefined;
    this.endReason = null;
    this.owner.undelivered.delete(this);
    this.restart('opening', 'now', 'default', null);
    opening?.stop();
    this.owner.registry.unsubscribe(subscriber, name);
    this.compact();
    // The notice comes first, so that an adapter does not mistake the end of its replay for a failure.
    if (notice !== null && consumer !== undefined) consumer.notify(notice);
    else if (notice !== null) subscriber.unsubscribed?.(name, notice);
    opening?.request.done(failure);
    this.drain(failure);
  }
}
