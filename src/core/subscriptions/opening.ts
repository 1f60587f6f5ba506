/** One subscribe request in progress. It obtains the first messages from a recovery, a consumer or a map. */

import { channelOfPresenceLog } from '../channels/presence-log-name.js';
import type { ReplayTarget } from '../history/client/replay-target.js';
import type { ConsumerSubscription } from '../history/consumers/client/subscriptions.js';
import type {
  Message,
  RecoveryResult,
  Since,
  SubscribeOptions,
  SubscribeOutcome,
  SubscribeSuccess,
} from '../message/message.js';
import type { Cancel, ReplaySubscriber } from '../ports.js';
import { kindRefusal, type Plan } from './decision.js';
import { LAST_MESSAGE, LAST_MESSAGES, lastVisible } from './latest.js';
import { recordsOf } from './records.js';
import type { Subscription } from './subscription.js';

export interface Request {
  readonly options: SubscribeOptions;
  readonly done: (outcome: SubscribeOutcome) => void;
}

const NO_HISTORY: RecoveryResult = { position: null, recovered: false, reason: 'no_history', replay: [] };

/** The read of the latest message is repeated this often if newer messages have removed it from history meanwhile. */
const LATEST_RETRIES = 3;

export class Opening implements ReplayTarget {
  readonly subscriber: ReplaySubscriber;
  readonly name: string;
  options: SubscribeOptions;
  /** True once the request has changed the subscription. A failure then ends the subscription. */
  isAccepted = false;
  isOver = false;
  private isReserved = false;
  /** True if the subscriber could not send a replayed message. */
  private hasSkipped = false;
  private failedRecovery: RecoveryResult | null = null;
  private consumer: ConsumerSubscription | null = null;
  private readonly cleanUps: Cancel[] = [];

  constructor(
    private readonly subscription: Subscription,
    readonly request: Request,
    readonly plan: Plan,
  ) {
    this.subscriber = subscription.subscriber;
    this.name = subscription.name;
    this.options = request.options;
  }

  private get replays(): boolean {
    return this.plan.action !== 'keep' && this.plan.start !== 'now';
  }

  run(): void {
    const { subscription, subscriber, name, options, plan } = this;
    const { owner } = subscription;
    const rule = owner.host.ruleFor(name);
    owner.openings.add(this);
    if (rule !== null && !owner.history.hasReplicas) return this.finish({ ok: false, reason: 'leaving' });
    if (!this.replays) return this.subscribeLive(rule !== null);
    const replayed: Request['done'] = (outcome) => (outcome.ok ? this.afterRecovery(outcome) : this.finish(outcome));
    if (plan.action === 'create') {
      if (!owner.registry.mayHaveMore(subscriber, name, replayed)) return;
      this.setReserved(channelOfPresenceLog(name) === null);
    }
    if (options.isLatest) return this.readLatest(options.since!);
    if (plan.action === 'resume' || plan.start === 'position')
      return owner.history.recoveries.start(this, options.since, null, replayed);
    if (plan.start === 'map') return owner.history.maps.replay(this, rule!.map!, replayed);
    this.consumer = owner.consumers.create(name, options.consumer!, subscription);
    owner.consumers.open(this.consumer, this, replayed);
  }

  private setReserved(isReserved: boolean): void {
    if (isReserved !== this.isReserved) recordsOf(this.subscriber)!.reserved += isReserved ? 1 : -1;
    this.isReserved = isReserved;
  }

  // ── without a replay ──

  private subscribeLive(hasHistory: boolean): void {
    const { subscription, subscriber, name, options } = this;
    const { owner } = subscription;
    if (this.plan.action === 'create') {
      this.isAccepted = true;
      subscription.restart(options.hold ? 'held' : 'live', 'now', options.format ?? 'default', null);
    }
    owner.registry.subscribe(subscriber, name, options, (outcome) => {
      if (!outcome.ok || this.isOver) this.finish(outcome);
      else if (hasHistory) owner.history.recoveries.locate(this, outcome, (located) => this.finish(located));
      else this.finish(options.since === undefined ? outcome : { ...outcome, history: NO_HISTORY });
    });
  }

  // ── with a replay ──

  join(done: Request['done']): void {
    this.setReserved(false);
    this.subscription.owner.registry.joinPaused(this.subscriber, this.name, this.options, done);
  }

  accept(): void {
    if (this.isAccepted || this.isOver) return;
    const { subscription, plan, options } = this;
    this.isAccepted = true;
    const consumer = plan.action === 'resume' ? subscription.consumer : this.consumer;
    subscription.restart('replaying', plan.start, options.format ?? subscription.format, consumer);
  }

  send(messages: readonly Message[]): void {
    this.accept();
    const { subscriber, plan } = this;
    if (plan.start === 'position') {
      if (subscriber.replay!(messages) === false) this.hasSkipped = true;
      return;
    }
    // A later message would hide the missing one: its acknowledgement covers it, and a map's copy moves past it.
    if (messages.every((message) => !this.isOver && subscriber.replay!([message]) !== false)) return;
    const reason = plan.start === 'map' ? 'map_not_sent' : 'not_sent';
    this.finish({ ok: false, reason: subscriber.isOpen === false ? 'closed' : reason });
  }

  /** On a latest-only channel, a subscriber whose recovery has failed still receives the latest message. */
  private afterRecovery(outcome: SubscribeSuccess): void {
    const { recovered, reason } = outcome.history!;
    const hasFailed = this.plan.start === 'position' && recovered === false && reason !== 'unavailable';
    if (this.isOver || !hasFailed || !this.subscriber.isLatestOnly?.(this.name)) return this.endReplay(outcome);
    this.failedRecovery = outcome.history!;
    this.options = { ...this.options, since: LAST_MESSAGE, fallback: undefined, isLatest: true };
    this.readLatest(LAST_MESSAGE);
  }

  private readLatest(since: Since, retries = LATEST_RETRIES): void {
    const { subscriber, name, options } = this;
    this.subscription.owner.history.recoveries.start(this, since, null, (outcome) => {
      if (!outcome.ok || this.isOver) return this.finish(outcome);
      const { position, reason, replay } = outcome.history!;
      if (reason === 'unavailable' && !options.isPositionOptional) return this.finish({ ok: false, reason: 'timeout' });
      if (reason === 'too_old' && retries > 0) return this.readLatest(since, retries - 1);
      // The subscriber's filter is part of the format, which takes effect here.
      this.accept();
      if (reason === 'unavailable') this.subscription.owner.missingLatest.add(subscriber, name, position);
      const latest = lastVisible(subscriber, name, replay);
      if (latest === undefined && replay.length > 0 && since !== LAST_MESSAGES) return this.readLatest(LAST_MESSAGES);
      // If the subscriber has named no position, there is no recovery to report.
      const recovery = this.failedRecovery ?? { recovered: null, reason: null };
      const history = { ...recovery, position, replay: latest === undefined ? [] : [latest] };
      this.endReplay({ ...outcome, history });
    });
  }

  private endReplay(outcome: SubscribeSuccess): void {
    if (this.isOver) return;
    const { hold, firstMessages, isLatest } = this.options;
    const history = outcome.history!;
    this.accept();
    if (!history.partial) this.subscription.endReplay(hold);
    if (firstMessages) this.send(firstMessages(this.name, outcome));
    else if (isLatest && hold === undefined) this.send(history.replay);
    this.finish(
      this.hasSkipped ? { ...outcome, history: { ...history, recovered: false, reason: 'not_sent' } } : outcome,
    );
  }

  // ── ending ──

  /** Fails the request if the channel's new rule does not allow it. */
  ruleChanged(): void {
    const { name } = this;
    const kind = this.subscription.owner.kindOf(name);
    const refusal = kindRefusal(name, kind, this.options);
    if (refusal !== null) this.finish(refusal);
    else if (kind === 'plain' && this.replays)
      this.finish({ ok: false, reason: 'timeout', problem: `${name} lost its history rule during the replay; retry` });
  }

  private finish(outcome: SubscribeOutcome): void {
    if (this.isOver) return;
    if (outcome.ok && this.options.format !== undefined) this.subscription.setFormat(this.options.format);
    this.subscription.finish(outcome);
  }

  onEnd(cleanUp: Cancel): void {
    if (this.isOver) cleanUp();
    else this.cleanUps.push(cleanUp);
  }

  /** Releases what the request holds, and cancels its requests to the channel's leader. */
  stop(): void {
    const { owner } = this.subscription;
    this.isOver = true;
    owner.openings.delete(this);
    this.setReserved(false);
    if (this.consumer !== null && !this.isAccepted) owner.consumers.close(this.consumer);
    for (const cleanUp of this.cleanUps) cleanUp();
  }
}
