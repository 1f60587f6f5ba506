/**
 * The subscriptions on this node that use a consumer. Each one takes its consumer over at the leader, or joins the shared ones, and is then an
 * ordinary subscription that recovers from the stored position.
 */

import type { CoreContext } from '../../context.js';
import { SHARED_CONSUMERS } from '../../features.js';
import type { ConsumerEnd, ConsumerOptions, Position, SubscribeOptions, SubscribeOutcome } from '../../message.js';
import type { Cancel, Subscriber } from '../../ports.js';
import type { ClientParts } from '../client/parts.js';
import { Acknowledger } from './acknowledger.js';
import type { ConsumerClient } from './consumer-client.js';
import { type ConsumerId, type Failure, failure, type Outcome, validateConsumerUser } from './protocol.js';
import { firstStart, needsLog, nextStart, type ReplayStart } from './replay-start.js';

const SUBSCRIBE_REASONS = {
  invalid: 'consumer_refused',
  no_consumer: 'consumer_refused',
  limit: 'consumer_limit',
  unavailable: 'timeout',
} as const;
const DROPS_MESSAGES =
  'consumers cannot be used with slowConsumerPolicy: drop, because an acknowledgement would cover dropped messages';
const DAY_MS = 86_400_000;
const CLOSED: SubscribeOutcome = { ok: false, reason: 'closed' };

interface Subscription {
  readonly subscriber: Subscriber;
  readonly id: ConsumerId;
  /** The subscription's own ID until the leader has named the holder of the shared ones. */
  holder: string;
  readonly acknowledger: Acknowledger;
  readonly options: SubscribeOptions;
  readonly consumer: ConsumerOptions;
  /** True once the subscribe has succeeded. */
  isConfirmed: boolean;
  cancelKeepAlive: Cancel;
}

export class ConsumerSubscriptions {
  private readonly byHolder = new Map<string, Set<Subscription>>();
  private readonly bySubscriber = new Map<Subscriber, Map<string, Subscription>>();
  private lastId = 0;

  constructor(
    private readonly context: CoreContext,
    private readonly history: ClientParts,
    private readonly leader: ConsumerClient,
  ) {}

  subscribe(
    subscriber: Subscriber,
    channel: string,
    options: SubscribeOptions,
    done: (outcome: SubscribeOutcome) => void,
  ) {
    const { consumer, ...rest } = options;
    const { name, user, start, shared } = consumer!;
    const { subscribers } = this.history.host;
    const problem = subscriber.dropsMessages ? DROPS_MESSAGES : validateConsumerUser(user);
    if (problem !== null) return done(refused(failure('invalid', problem)));
    const outdated =
      shared && this.leader.versionProblem(SHARED_CONSUMERS, 'shared subscriptions require lumesh 0.6.0');
    if (outdated) return done(refused(outdated));
    this.remove(subscriber, channel);
    this.leave(subscriber, channel);
    if (!subscribers.mayHaveMore(subscriber, done)) return;
    const id = { channel, user, name };
    const holder = `${this.context.boot}.${++this.lastId}`;
    const subscription: Subscription = {
      subscriber,
      id,
      holder,
      acknowledger: new Acknowledger((position, done) => this.advance(subscription, position, done)),
      options: rest,
      consumer: consumer!,
      isConfirmed: false,
      cancelKeepAlive: () => {},
    };
    this.hold(subscription, holder);
    this.bySubscriber.set(subscriber, (this.bySubscriber.get(subscriber) ?? new Map()).set(channel, subscription));
    const finish = (outcome: SubscribeOutcome): void => {
      subscription.isConfirmed = outcome.ok;
      if (!outcome.ok && this.isCurrent(subscription)) this.remove(subscriber, channel);
      done(outcome);
    };
    this.leader.send<'open'>({ op: 'open', id, holder, start, shared: shared || undefined }, (outcome) => {
      if (!this.isCurrent(subscription)) return done(CLOSED);
      if (!outcome.ok) return finish(refused(outcome));
      this.hold(subscription, outcome.holder ?? holder);
      this.keepAlive(subscription);
      const own = options.since;
      if (!needsLog(outcome.since, own)) return this.replay(subscription, firstStart(outcome, own), finish);
      const { reader } = this.history;
      reader.read(reader.requestFor(channel, null), (log) => {
        if (!this.isCurrent(subscription)) done(CLOSED);
        else if (log === null) finish({ ok: false, reason: 'timeout' });
        else this.replay(subscription, firstStart(outcome, own, log), finish);
      });
    });
  }

  private hold(subscription: Subscription, holder: string): void {
    this.releaseHolder(subscription);
    subscription.holder = holder;
    this.byHolder.set(holder, (this.byHolder.get(holder) ?? new Set()).add(subscription));
  }

  private releaseHolder(subscription: Subscription): void {
    const subscriptions = this.byHolder.get(subscription.holder);
    if (subscriptions?.delete(subscription) && subscriptions.size === 0) this.byHolder.delete(subscription.holder);
  }

  private isCurrent(subscription: Subscription): boolean {
    return this.byHolder.get(subscription.holder)?.has(subscription) ?? false;
  }

  /** A gap is reported before the messages that follow it, because their acknowledgement also covers the gap. */
  private replay(subscription: Subscription, start: ReplayStart, done: (outcome: SubscribeOutcome) => void): void {
    const { subscriber, id, options, consumer } = subscription;
    const { since, gap } = start;
    if (gap) consumer.notify('gap');
    if (!this.isCurrent(subscription)) return done(CLOSED);
    const from = since.offset === 0 ? { epoch: '', offset: 0 } : since;
    this.history.recoveries.subscribe(subscriber, id.channel, { ...options, since: from }, (outcome) => {
      if (!outcome.ok) return done(outcome);
      const history = outcome.history!;
      if (history.recovered)
        return done(gap ? { ...outcome, history: { ...history, recovered: false, reason: 'too_old' } } : outcome);
      // A failed recovery continues with live messages, and would skip those that are still retained.
      this.leave(subscriber, id.channel);
      const next = nextStart(start, history.reason!, this.history.ruleFor(id.channel)?.size ?? 0);
      if (next !== null) return this.replay(subscription, next, done);
      done({
        ok: false,
        reason: 'timeout',
        problem: `cannot replay the messages of ${id.channel} (${history.reason})`,
      });
    });
  }

  /** Keeps the consumer from expiring while it has a subscription but no messages. */
  private keepAlive(subscription: Subscription): void {
    const { id, holder } = subscription;
    subscription.cancelKeepAlive = this.context.clock.after(
      Math.min(this.context.tuning.consumerIdleMs / 4, DAY_MS),
      () => {
        this.keepAlive(subscription);
        this.leader.send<'keepAlive'>({ op: 'keepAlive', id, holder }, (outcome) =>
          this.endIfOutdated(holder, outcome),
        );
      },
    );
  }

  /** Acknowledges all messages up to the position for the subscriber's consumer. The epoch may be empty. */
  acknowledge(
    subscriber: Subscriber,
    channel: string,
    position: Position,
    done: (outcome: Outcome<'advance'>) => void,
  ) {
    const subscription = this.bySubscriber.get(subscriber)?.get(channel);
    if (subscription === undefined)
      return done(
        failure(
          'invalid',
          `not subscribed to ${channel} with a consumer; subscribe with a consumer name before you acknowledge messages`,
        ),
      );
    subscription.acknowledger.acknowledge(position, done);
  }

  private advance({ id, holder }: Subscription, position: Position, done: (outcome: Outcome<'advance'>) => void): void {
    this.leader.send<'advance'>({ op: 'advance', id, holder, position }, (outcome) => {
      this.endIfOutdated(holder, outcome);
      done(outcome);
    });
  }

  private endIfOutdated(holder: string, outcome: Outcome): void {
    if (!outcome.ok && outcome.ended !== undefined) this.end(holder, outcome.ended);
  }

  /** Tells this holder's subscriptions on this node that the consumer's position has advanced. */
  advanced(holder: string, position: Position): void {
    for (const { consumer } of [...(this.byHolder.get(holder) ?? [])]) consumer.onAdvance?.(position);
  }

  /** Ends the subscriptions on this node that have this holder. */
  end(holder: string, why: ConsumerEnd): void {
    for (const subscription of [...(this.byHolder.get(holder) ?? [])]) this.endOne(subscription, why);
  }

  /** Unsubscribes, and tells the subscriber why. A subscribe that is still in progress fails instead. */
  private endOne(subscription: Subscription, why: ConsumerEnd): void {
    if (!this.isCurrent(subscription)) return;
    const { subscriber, id, consumer, isConfirmed } = subscription;
    this.remove(subscriber, id.channel);
    // The notice comes first, so that an adapter does not mistake the end of its replay for a failure.
    if (isConfirmed) consumer.notify(why);
    this.leave(subscriber, id.channel);
  }

  /** Ends the channel's subscriptions because this node has missed messages, which a later acknowledgement would cover. */
  interrupt(channel: string): void {
    if (this.byHolder.size === 0) return;
    for (const subscriber of [...this.history.host.subscribers.matching(channel)]) {
      const subscription = this.bySubscriber.get(subscriber)?.get(channel);
      if (subscription !== undefined) this.endOne(subscription, 'interrupted');
    }
  }

  private leave(subscriber: Subscriber, channel: string): void {
    const { recoveries, host } = this.history;
    if (!recoveries.cancel(subscriber, channel)) host.subscribers.unsubscribe(subscriber, channel);
  }

  /** Forgets the consumer of a subscription that is ending. The stored position is not affected. */
  remove(subscriber: Subscriber, channel: string): void {
    const subscriptions = this.bySubscriber.get(subscriber);
    const subscription = subscriptions?.get(channel);
    if (subscription === undefined) return;
    subscription.cancelKeepAlive();
    this.releaseHolder(subscription);
    subscriptions!.delete(channel);
    if (subscriptions!.size === 0) this.bySubscriber.delete(subscriber);
  }

  removeAll(subscriber: Subscriber): void {
    for (const channel of this.bySubscriber.get(subscriber)?.keys() ?? []) this.remove(subscriber, channel);
  }

  stop(): void {
    for (const subscriber of [...this.bySubscriber.keys()]) this.removeAll(subscriber);
  }
}

const refused = ({ reason, text }: Failure): SubscribeOutcome => ({
  ok: false,
  reason: SUBSCRIBE_REASONS[reason],
  problem: text,
});
