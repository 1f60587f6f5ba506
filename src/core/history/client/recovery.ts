/**
 * Replays missed messages, once and in order, to subscribers that return with a position. A recovery first registers
 * interest, then reads the entries after the position, and withholds live messages until the replay is complete. See
 * docs/internals/history.md.
 */

import type { CoreContext } from '../../context.js';
import { decodeExclusion, isExcluded } from '../../exclusion.js';
import {
  bytesOf,
  type Message,
  type Position,
  type RecoveryFailure,
  type Since,
  type SubscribeOptions,
  type SubscribeOutcome,
} from '../../message.js';
import type { Cancel, ReplaySubscriber, Subscriber } from '../../ports.js';
import type { SubscriptionRegistry } from '../../routing/subscription-registry.js';
import { exceedsSize, messagesOf, type ReadReply } from '../leader/read-handler.js';
import { isClear } from '../log/map-headers.js';
import { type EpochHistory, type LogRange, positionAt, positionIn } from '../log/position.js';
import type { ClientParts } from './parts.js';
import { RecoveryLimiter } from './recovery-limiter.js';
import { MIN_PAGE_BYTES, ReplayBudget } from './replay-budget.js';

type Done = (outcome: SubscribeOutcome) => void;

/** Provides the map from which a subscription to a map starts. Its later changes are then recovered like messages. */
export interface SnapshotSource {
  /** Calls `start` when the node has room for the reply, unless the subscribe ends first. */
  whenAdmitted(start: () => void): void;
  /** Reads the map and reports where its log ends, or null. `failure` says why a position could not be recovered. */
  read(failure: RecoveryFailure | null, done: (end: LogRange | null) => void): void;
}

interface Recovery {
  readonly subscriber: ReplaySubscriber;
  readonly name: string;
  since: Since;
  /** Null unless the channel is a map. */
  readonly source: SnapshotSource | null;
  readonly options: SubscribeOptions;
  readonly done: Done;
  degraded: boolean;
  /** Missed messages that have been read but not yet given to the subscriber. `bytes` is their total size. */
  replay: Message[];
  bytes: number;
  /**
   * The number of messages already passed to `ReplaySubscriber.replay`. `streamedTo` is the position of the last one.
   */
  streamed: number;
  streamedTo: Position | null;
  /** The part of the replay budget that the current page holds. */
  reservedBytes: number;
  /** True while the subscriber's send buffer has to drain before the next page is read. */
  isWaiting: boolean;
  /** Cancels the read timeout, or the timer that polls the subscriber's send buffer. */
  cancelTimer: Cancel;
  /** The offset at which the replay ends, or null while it is still being read. */
  lastOffset: number | null;
  epochHistory: EpochHistory;
  /** Releases the interest that this recovery holds. */
  releaseInterest: Cancel;
  finished: boolean;
}

export class RecoveryCoordinator {
  private readonly active = new Map<string, Set<Recovery>>();
  /** The channels on which each subscriber has a running or queued recovery. */
  private readonly names = new Map<Subscriber, Set<string>>();
  private readonly subscribers: SubscriptionRegistry;
  private readonly queue: RecoveryLimiter;
  readonly budget: ReplayBudget;

  constructor(
    private readonly context: CoreContext,
    private readonly history: ClientParts,
  ) {
    this.subscribers = history.host.subscribers;
    this.queue = new RecoveryLimiter(context.clock);
    this.budget = new ReplayBudget(context.clock);
  }

  get waiting(): number {
    let sum = this.queue.length;
    for (const recoveries of this.active.values()) sum += recoveries.size;
    return sum;
  }

  /**
   * Subscribes to a history channel. `done` receives the channel's position and, if `since` is given, the result of the
   * recovery.
   */
  subscribe(subscriber: Subscriber, name: string, options: SubscribeOptions, done: Done): void {
    const { since } = options;
    this.cancel(subscriber, name);
    if (since === undefined) return this.subscribeLive(subscriber, name, options, done);
    if (this.subscribers.isSubscribed(subscriber, name)) return this.resubscribe(subscriber, name, options, done);
    this.start(subscriber, name, null, options, done);
  }

  /** Subscribes to a map, and replaces an existing subscription. The replay includes the entries of snapshots. */
  subscribeToMap(
    subscriber: Subscriber,
    name: string,
    options: SubscribeOptions,
    source: SnapshotSource,
    done: Done,
  ): void {
    this.cancel(subscriber, name);
    this.subscribers.unsubscribe(subscriber, name);
    this.start(subscriber, name, source, options, done);
  }

  private start(
    subscriber: Subscriber,
    name: string,
    source: Recovery['source'],
    options: SubscribeOptions,
    done: Done,
  ): void {
    if (!this.subscribers.mayHaveMore(subscriber, done)) return;
    const names = this.names.get(subscriber);
    if (names) names.add(name);
    else this.names.set(subscriber, new Set([name]));
    if (subscriber.hasRoom === undefined) return this.begin(subscriber, name, source, options, done);
    const ended: Done = (outcome) => {
      done(outcome);
      this.queue.release(subscriber);
    };
    this.queue.enqueue(subscriber, {
      name,
      begin: () => this.begin(subscriber, name, source, options, ended),
      cancel: () => {
        this.untrack(subscriber, name);
        done({ ok: false, reason: 'closed' });
      },
    });
  }

  private begin(
    subscriber: Subscriber,
    name: string,
    source: Recovery['source'],
    options: SubscribeOptions,
    done: Done,
  ): void {
    const recovery: Recovery = {
      subscriber,
      name,
      since: options.since ?? { epoch: '', offset: 0 },
      source,
      options,
      done,
      degraded: false,
      replay: [],
      bytes: 0,
      streamed: 0,
      streamedTo: null,
      reservedBytes: 0,
      isWaiting: false,
      cancelTimer: () => {},
      lastOffset: null,
      epochHistory: [],
      releaseInterest: () => {},
      finished: false,
    };
    const existing = this.active.get(name);
    if (existing) existing.add(recovery);
    else this.active.set(name, new Set([recovery]));
    this.registerInterest(recovery);
  }

  /**
   * Registers interest in the channel. Reading starts only after the registration is acknowledged, so that no message
   * is missed between the replay and live delivery.
   */
  registerInterest(recovery: Recovery): void {
    const { subscriber, name, options } = recovery;
    const acknowledged: Done = (outcome) => this.acknowledged(recovery, outcome);
    const releaseInterest = this.subscribers.holdInterest(subscriber, name, options, acknowledged);
    if (recovery.finished) return releaseInterest();
    recovery.releaseInterest = releaseInterest;
    this.startTimeout(recovery);
  }

  private startTimeout(recovery: Recovery): void {
    this.setTimer(recovery, 2 * this.context.tuning.subscribeTimeoutMs, () => this.fail(recovery, 'unavailable'));
  }

  private setTimer(recovery: Recovery, ms: number, fn: () => void): void {
    recovery.cancelTimer();
    recovery.cancelTimer = this.context.clock.after(ms, fn);
  }

  /** Subscribes without recovery and reports the channel's current position. */
  private subscribeLive(subscriber: Subscriber, name: string, options: SubscribeOptions, done: Done): void {
    const fresh = !this.subscribers.isSubscribed(subscriber, name);
    this.subscribers.subscribe(subscriber, name, options, (outcome) => {
      if (!outcome.ok) return done(outcome);
      this.currentPosition(name, (position) => {
        if (!this.subscribers.isSubscribed(subscriber, name)) return done({ ok: false, reason: 'closed' });
        if (position === null && !options.allowDegraded && !options.isPositionOptional) {
          if (fresh) this.subscribers.unsubscribe(subscriber, name);
          return done(this.timeout(name));
        }
        const degraded = outcome.degraded || position === null;
        done({ ok: true, degraded, history: { position, recovered: null, reason: null, replay: [] } });
      });
    });
  }

  private timeout(name: string): SubscribeOutcome {
    const problem = this.history.reader.whyWaiting(name);
    return { ok: false, reason: 'timeout', ...(problem === undefined ? {} : { problem }) };
  }

  private resubscribe(subscriber: Subscriber, name: string, options: SubscribeOptions, done: Done): void {
    this.subscribers.subscribe(subscriber, name, options, (outcome) => {
      if (!outcome.ok) return done(outcome);
      const position = this.history.receivers.find(name)?.position ?? null;
      done({ ...outcome, history: { position, recovered: false, reason: 'subscribed', replay: [] } });
    });
  }

  private currentPosition(name: string, done: (position: Position | null) => void): void {
    const known = this.history.receivers.find(name)?.position;
    if (known) return done(known);
    this.read(name, null, 0, (response) => {
      const receiver = this.history.receivers.find(name);
      if (response?.outcome === 'ok') receiver?.begin(response.epochHistory, response.lastOffset);
      done(receiver?.position ?? null);
    });
  }

  private acknowledged(recovery: Recovery, outcome: SubscribeOutcome): void {
    if (recovery.finished) return;
    if (!outcome.ok) return this.end(recovery, outcome);
    recovery.degraded = outcome.degraded;
    this.history.receivers.find(recovery.name)!.startRecent();
    this.startReading(recovery);
  }

  /** Reads the missed messages. The subscriber receives no live messages until `complete`. */
  startReading(recovery: Recovery): void {
    const { source, options } = recovery;
    const readMissed = (): void => this.readMore(recovery, recovery.since);
    if (source === null) readMissed();
    else source.whenAdmitted(options.since === undefined ? () => this.readMap(recovery, null) : readMissed);
  }

  private readMap(recovery: Recovery, failure: RecoveryFailure | null): void {
    Object.assign(recovery, { replay: [], bytes: 0, lastOffset: null });
    recovery.source!.read(failure, (end) => {
      if (recovery.finished) return;
      if (end === null) return this.end(recovery, this.timeout(recovery.name));
      recovery.since = positionAt(end.epochHistory, end.lastOffset);
      this.reachedEnd(recovery, end);
    });
  }

  /** Reads the page after `after` from the leader. If `after` is null, reads only the channel's position. */
  private read(
    name: string,
    after: Position | null,
    maxBytes: number,
    done: (response: ReadReply | null) => void,
  ): void {
    const request = this.history.reader.requestFor(name, after);
    // A durable channel can wait indefinitely. Fail at once, because centrifuge-js drops its whole connection when a
    // subscribe takes longer than its own timeout.
    if (this.history.reader.whyWaiting(name) !== undefined) return void this.context.clock.defer(() => done(null));
    const limit = request.what === 'after' ? this.context.tuning.historyHeld : request.limit;
    this.history.reader.read({ ...request, limit, maxBytes }, done);
  }

  private readMore(recovery: Recovery, after: Since): void {
    const { name, subscriber, since } = recovery;
    // Internal streams are consumed by the node itself, and their leader decides how much they retain.
    const isInternal = this.history.host.logConsumer.owns(name);
    // A caller that asked for the newest messages may select among them, so it cannot use a partial replay.
    const isHeld = recovery.options.hold !== undefined;
    const isPaged =
      !isInternal && recovery.source === null && (isHeld ? since.offset >= 0 : subscriber.replay !== undefined);
    this.budget.release(recovery.reservedBytes);
    recovery.reservedBytes = isPaged ? this.budget.reserve() : 0;
    this.read(name, after, recovery.reservedBytes, (response) => {
      if (recovery.finished) return;
      if (response === null) return this.fail(recovery, 'unavailable');
      const resolved = response.outcome === 'unknown_epoch' && after.anyEpoch ? positionIn(response, after) : null;
      if (resolved !== null) return this.readMore(recovery, resolved);
      if (response.outcome !== 'ok') return this.fail(recovery, response.outcome as RecoveryFailure, response);
      const isFirstPage = after.offset === since.offset && after.offset >= 0;
      if (!isInternal && isFirstPage && exceedsSize(response, this.history.ruleFor(name)?.size ?? 0))
        return this.fail(recovery, 'too_old', response);
      for (const message of messagesOf(name, response)) {
        recovery.replay.push(message);
        recovery.bytes += bytesOf(message);
      }
      const reached = response.firstOffset - 1 + response.entries.length;
      const isTooLarge =
        recovery.replay.length > this.context.tuning.historyHeld ||
        recovery.bytes > this.context.tuning.historyHeldBytes;
      if (isPaged && recovery.replay.length > 0 && (reached < response.lastOffset || isTooLarge)) {
        this.history.receivers.find(name)?.begin(response.epochHistory, response.lastOffset);
        return isHeld ? this.endPartial(recovery) : this.streamPage(recovery);
      }
      if (isTooLarge) return this.fail(recovery, 'held_too_much', response);
      // The leader answers a `newest` read without verifying the stream, so follow it with an `after` read from the
      // last returned position, which the leader does verify.
      if (reached < response.lastOffset || after.offset < 0)
        return this.readMore(recovery, positionAt(response.epochHistory, reached));
      this.reachedEnd(recovery, response);
    });
  }

  private reachedEnd(recovery: Recovery, { epochHistory, lastOffset }: LogRange): void {
    recovery.lastOffset = lastOffset;
    recovery.epochHistory = epochHistory;
    this.history.receivers.find(recovery.name)?.begin(epochHistory, lastOffset);
    this.join(recovery);
  }

  /** Gives the buffered messages to the subscriber, and reads the next page when its send buffer has drained. */
  private streamPage(recovery: Recovery): void {
    const { name, subscriber } = recovery;
    const position = recovery.replay.at(-1)!.position!;
    const replay = replayOf(recovery);
    recovery.replay = [];
    recovery.bytes = 0;
    recovery.streamed += replay.length;
    recovery.streamedTo = position;
    subscriber.replay!(replay);
    if (recovery.finished) return;
    recovery.cancelTimer();
    recovery.isWaiting = true;
    // Live messages would pile up for as long as the subscribers stall. The next read returns them anyway.
    if (everyWaiting(this.active.get(name)!)) this.history.receivers.find(name)?.endRecent();
    recovery.cancelTimer = this.budget.whenDrained(subscriber, (isDrained) => {
      if (!isDrained) return this.fail(recovery, 'held_too_much');
      recovery.isWaiting = false;
      this.history.receivers.find(name)?.startRecent();
      this.startTimeout(recovery);
      this.readMore(recovery, position);
    });
  }

  /** Answers with the first page and does not subscribe. The caller subscribes again from the end of that page. */
  private endPartial(recovery: Recovery): void {
    const position = recovery.replay.at(-1)!.position!;
    const history = { position, recovered: true, reason: null, replay: replayOf(recovery), partial: true };
    this.end(recovery, { ok: true, degraded: recovery.degraded, history });
  }

  /** Called when the receiver's position changes. Completes the recoveries that were waiting for it. */
  positionChanged(name: string): void {
    for (const recovery of [...(this.active.get(name) ?? [])]) this.join(recovery);
  }

  /**
   * Completes the recovery if the receiver has reached the end of the replay. Later messages are either in `recent` or
   * will arrive live.
   */
  join(recovery: Recovery): void {
    const { name, lastOffset, replay } = recovery;
    const receiver = this.history.receivers.find(name);
    if (lastOffset === null || recovery.finished || !receiver?.recent || !receiver.position) return;
    if (receiver.position.offset < lastOffset) return;
    const newer = receiver.recent.filter(({ position }) => position!.offset > lastOffset);
    const next = newer[0]?.position?.offset;
    const isSame = receiver.continuesFrom(positionAt(recovery.epochHistory, lastOffset));
    const isContiguous = isSame && (receiver.position.offset === lastOffset || next === lastOffset + 1);
    if (!isContiguous) {
      // The stream was reset, and either the receiver or the node that served the read has not seen that yet.
      if (!isSame) receiver.backfill();
      recovery.lastOffset = null;
      return this.readMore(recovery, replay.at(-1)?.position ?? recovery.streamedTo ?? recovery.since);
    }
    const live = newer.map(decodeExclusion).filter((message) => !isExcluded(recovery.subscriber, message));
    this.complete(recovery, receiver.position, [...replayOf(recovery), ...live]);
  }

  /** Subscribes to live messages and reports a successful recovery with the messages up to `position`. */
  complete(recovery: Recovery, position: Position, replay: Message[]): void {
    const { name, subscriber, done, degraded, source, options, since } = recovery;
    if (source !== null && replay.some(isClear)) return this.fail(recovery, 'too_old');
    this.goLive(recovery, subscriber, name);
    if (since === options.since) this.context.meter.count('history_recoveries_total', 1, 'recovered');
    done({
      ok: true,
      degraded,
      history: { position, recovered: true, reason: null, replay, ...streamedOf(recovery) },
    });
  }

  /** Reports a failed recovery and subscribes from the channel's current position. */
  private fail(recovery: Recovery, reason: RecoveryFailure, response?: ReadReply): void {
    const { name, subscriber, done, degraded } = recovery;
    if (recovery.source !== null) return this.failOnMap(recovery, reason);
    const mayContinue = reason === 'unavailable' && recovery.options.isPositionOptional;
    // A durable channel that cannot be read still has its messages, so the subscriber must keep its position and retry.
    if (!mayContinue && reason === 'unavailable' && this.history.groupFor(name).isDurable)
      return this.end(recovery, this.timeout(name));
    const receiver = this.history.receivers.find(name);
    if (response) receiver?.begin(response.epochHistory, response.lastOffset);
    const position = receiver?.position ?? null;
    // Reject the subscribe if the position is unknown, because continuity cannot be guaranteed. Also reject it if this
    // node is behind the subscriber, which would receive duplicates.
    const received = recovery.streamedTo ?? (reason === 'unavailable' ? recovery.since : null);
    if (!mayContinue && (position === null || (received !== null && isBefore(position, received))))
      return this.end(recovery, this.timeout(name));
    this.goLive(recovery, subscriber, name);
    this.context.meter.count('history_recoveries_total', 1, reason);
    done({ ok: true, degraded, history: { position, recovered: false, reason, replay: [], ...streamedOf(recovery) } });
  }

  /** The changes of a map are useless without the earlier ones, so the subscriber starts again from the whole map. */
  private failOnMap(recovery: Recovery, reason: RecoveryFailure): void {
    const { options, since, name } = recovery;
    if (reason === 'unavailable') return this.end(recovery, this.timeout(name));
    if (since === options.since) this.context.meter.count('history_recoveries_total', 1, reason);
    if (since === options.since && options.map?.recoverOnly) this.end(recovery, { ok: false, reason: 'unrecoverable' });
    else this.readMap(recovery, reason);
  }

  /**
   * Switches to live messages. The recovery is removed first to free its subscription slot, and its interest is
   * released last so that the channel stays registered throughout.
   */
  private goLive(recovery: Recovery, subscriber: Subscriber, name: string): void {
    this.remove(recovery);
    this.subscribers.subscribe(subscriber, name, { ...recovery.options, allowDegraded: true }, () => {});
    recovery.releaseInterest();
  }

  private end(recovery: Recovery, outcome: SubscribeOutcome): void {
    this.remove(recovery);
    recovery.releaseInterest();
    recovery.done(outcome);
  }

  private remove(recovery: Recovery): void {
    const { subscriber, name, reservedBytes } = recovery;
    recovery.finished = true;
    recovery.cancelTimer();
    // The last page goes to the subscriber after this call, and may stay in its send buffer.
    const release = (): void => this.budget.release(reservedBytes);
    if (reservedBytes > 0 && recovery.bytes > MIN_PAGE_BYTES) this.budget.whenDrained(subscriber, release);
    else release();
    this.untrack(subscriber, name);
    const others = this.active.get(name)!;
    others.delete(recovery);
    if (others.size === 0) this.active.delete(name);
    if (everyWaiting(others)) this.history.receivers.find(name)?.endRecent();
  }

  private untrack(subscriber: Subscriber, name: string): void {
    const names = this.names.get(subscriber)!;
    names.delete(name);
    if (names.size === 0) this.names.delete(subscriber);
  }

  /** Cancels the subscriber's recovery of that channel. Returns false if there is none. */
  cancel(subscriber: Subscriber, name: string): boolean {
    if (!this.channelsOf(subscriber).has(name)) return false;
    if (this.queue.cancel(subscriber, name)) return true;
    for (const recovery of this.active.get(name) ?? []) {
      if (recovery.subscriber !== subscriber) continue;
      this.end(recovery, { ok: false, reason: 'closed' });
      return true;
    }
    return false;
  }

  channelsOf(subscriber: Subscriber): ReadonlySet<string> {
    return this.names.get(subscriber) ?? NO_NAMES;
  }

  stop(): void {
    this.queue.stop();
    for (const recoveries of [...this.active.values()])
      for (const recovery of [...recoveries]) this.end(recovery, { ok: false, reason: 'closed' });
  }
}

const NO_NAMES: ReadonlySet<string> = new Set();

/**
 * Returns the replay without the messages that exclude the subscriber. A request for the newest messages is a history
 * read, so nothing is omitted from it.
 */
function replayOf({ subscriber, since, replay }: Recovery): readonly Message[] {
  return since.offset < 0 ? replay : replay.filter((message) => !isExcluded(subscriber, message));
}

function everyWaiting(recoveries: Iterable<Recovery>): boolean {
  for (const { isWaiting } of recoveries) if (!isWaiting) return false;
  return true;
}

const streamedOf = ({ streamed }: Recovery): { streamed?: number } => (streamed > 0 ? { streamed } : {});

const isBefore = (a: Position, b: Position): boolean => a.epoch === b.epoch && a.offset < b.offset;
