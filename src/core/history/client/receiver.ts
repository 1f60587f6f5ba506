/**
 * Orders the live messages of one history channel for this node's subscribers. Duplicates are dropped. Messages that
 * follow an offset gap are buffered until the gap has been backfilled from the leader.
 */

import type { CoreContext } from '../../context.js';
import { decodeExclusion } from '../../message/exclusion.js';
import { changeOf, isClear } from '../../message/map-headers.js';
import { bytesOf, type Message, type Position } from '../../message/message.js';
import type { Cancel, Delivered } from '../../ports.js';
import type { ReadReply } from '../leader/read-handler.js';
import { messagesOf } from '../leader/read-handler.js';
import { containsPosition, type EpochHistory, epochIndex, epochIndexAt, positionAt } from '../log/position.js';
import type { BackfillCounts } from './backfill-counts.js';
import type { ClientParts } from './parts.js';

export const NOT_DELIVERED: Delivered = { success: 0, fail: 0 };
/** The delay before an incomplete backfill is retried. */
const RETRY_MS = 50;
/**
 * If this many consecutive backfills end before the buffered messages, those messages are assumed not to belong to the
 * leader's stream.
 */
const MAX_READS = 4;
/** How long to wait for an expected message before backfilling it. */
const EXPECT_MS = 200;

/** Follows the position of a receiver without being a subscriber. */
export interface ReceiverObserver {
  began(): void;
  accepted(message: Message): void;
  skipped(): void;
}

export class ChannelReceiver {
  observer: ReceiverObserver | null = null;
  /** The position of the last delivered message. While it is null, any message is accepted as the next one. */
  position: Position | null = null;
  /** True if a restore may have removed the position, until the next backfill has a response. */
  isUnverified = false;
  /** The offset after which this receiver began to deliver messages, or null if it has never had a position. */
  startOffset: number | null = null;
  /** The messages delivered since a recovery started, or null if no recovery is in progress. */
  recent: Message[] | null = null;
  readonly isInternal: boolean;
  isMap: boolean;
  /** The leader's instance ID at the last view change. */
  leaderInstanceId = 0;
  protected epochHistory: EpochHistory = [];
  protected buffered: Message[] = [];
  private bufferedBytes = 0;
  private recentBytes = 0;
  /** True until a message of the position's epoch has been delivered to all subscribers. */
  private isEpochNew = false;
  /** True during the subscribers' callbacks. A message that they publish must wait until all have received the current one. */
  private isDelivering = false;
  private reading = false;
  /** True if a check was requested after the read in flight had been sent. */
  private isCheckDue = false;
  /** Set when a failure between nodes triggers a check, and cleared once a read has shown what this node has missed. */
  private mayHaveMissed = false;
  /** While the position is unknown, the offset up to which this node may have missed messages without being able to check. */
  private uncheckedUpTo = 0;
  private reads = 0;
  private closed = false;
  private cancelForgetting: Cancel | null = null;

  constructor(
    readonly name: string,
    private readonly context: CoreContext,
    protected readonly history: ClientParts,
    private readonly counts: BackfillCounts,
  ) {
    this.isInternal = history.host.logConsumer.owns(name);
    this.isMap = history.ruleFor(name)?.map !== undefined;
  }

  /**
   * Handles a live message. Returns the number of subscribers that received it, or that will receive it after the
   * backfill.
   */
  receive(message: Message): Delivered {
    const order = this.classify(message.position!);
    if (order === 'next' && !this.isDelivering) {
      const delivered = this.accept(message);
      this.drain();
      return delivered;
    }
    if (order === 'old') {
      this.context.meter.count('history_received_total', 1, 'doubles');
      return this.outdated(message);
    }
    this.buffer(message);
    return { success: this.subscriberCount(), fail: 0 };
  }

  // ── the subscribers, which pattern-receivers.ts replaces ──

  protected subscriberCount(): number {
    return this.history.host.channels.subscriberCount(this.name);
  }

  protected deliverToSubscribers(message: Message): Delivered {
    const { subscribers, channels } = this.history.host;
    return subscribers.deliverToChannel(channels.find(this.name), message);
  }

  /**
   * Reports a gap. Delivery continues after `position` if that is given. Offset 0 means that the history has started
   * again, as after an eviction. That counts as a loss only for a map, or if this node may have missed the last
   * messages.
   */
  protected raiseGap(reason: string, position?: Position | null): void {
    const isLoss = position?.offset !== 0 || this.mayHaveMissed || this.isMap;
    this.history.host.raiseGap(this.name, reason, { isLoss });
  }

  /** Handles a live message that does not follow the position. The subscribers have it, or began after it. */
  protected outdated(_message: Message): Delivered {
    return NOT_DELIVERED;
  }

  // ── ordering ──

  protected classify({ epoch, offset }: Position): 'next' | 'old' | 'ahead' {
    const { position, epochHistory } = this;
    if (position === null) return 'next';
    if (epoch === position.epoch) {
      if (offset <= position.offset) return 'old';
      return offset === position.offset + 1 && !this.hasEnded(epoch, offset) ? 'next' : 'ahead';
    }
    const current = epochIndex(epochHistory, position.epoch);
    const incoming = epochIndex(epochHistory, epoch);
    if (current < 0 || incoming < 0) return 'ahead';
    if (incoming < current) return 'old';
    const continues =
      offset === position.offset + 1 && epochIndexAt(epochHistory, offset) === incoming && this.isKnown(position);
    return continues ? 'next' : 'ahead';
  }

  /** Returns true if the position belongs to the known epoch history, whose last epoch has no end yet. */
  protected isKnown(position: Position): boolean {
    return containsPosition({ epochHistory: this.epochHistory, lastOffset: Number.POSITIVE_INFINITY }, position);
  }

  /** Returns true if the known epoch history assigns the offset to a different epoch. */
  private hasEnded(epoch: string, offset: number): boolean {
    const at = epochIndex(this.epochHistory, epoch);
    return at >= 0 && epochIndexAt(this.epochHistory, offset) !== at;
  }

  private accept(message: Message): Delivered {
    this.isEpochNew ||= this.position !== null && this.position.epoch !== message.position!.epoch;
    this.position = message.position!;
    this.startOffset ??= this.position.offset - 1;
    this.reads = 0;
    this.observer?.accepted(message);
    this.remember(message);
    if (this.isInternal) this.history.host.logConsumer.delivering(message);
    const visible = this.isMap ? changeOf(message) : message;
    const delivered = visible ? this.deliver(this.announcing(visible)) : NOT_DELIVERED;
    if (delivered.fail > 0) this.history.host.deliveryFailed(this.name);
    if (this.isMap && isClear(message)) this.history.host.mapCleared(this.name);
    this.history.recoveries.positionChanged(this.name);
    return delivered;
  }

  private deliver(message: Message): Delivered {
    this.isDelivering = true;
    try {
      return this.deliverToSubscribers(message);
    } finally {
      this.isDelivering = false;
    }
  }

  private announcing(message: Message): Message {
    if (!this.isEpochNew) return message;
    const { isErased, exclude } = decodeExclusion(message);
    this.isEpochNew = isErased === true || exclude !== undefined;
    return { ...message, announcesEpoch: true };
  }

  private remember(message: Message): void {
    if (this.recent === null) return;
    this.recent.push(message);
    this.recentBytes += bytesOf(message);
    if (this.recent.length > this.context.tuning.historyHeld || this.recentBytes > this.context.tuning.historyHeldBytes)
      this.clearRecent();
  }

  /** Empties `recent`. Recoveries in progress detect the missing messages and read them from the leader. */
  private clearRecent(): void {
    if (this.recent !== null) this.recent = [];
    this.recentBytes = 0;
  }

  /** Reports a gap to the subscribers and continues from `position`, or from the next message if `position` is null. */
  private skipTo(position: Position | null, reason: string): void {
    this.raiseGap(reason, position);
    this.observer?.skipped();
    this.position = position;
    this.clearRecent();
  }

  /** Reports a gap if the channel has become a map or has stopped being one, so that its subscribers subscribe again. */
  ruleChanged(): void {
    const isMap = this.history.ruleFor(this.name)?.map !== undefined;
    if (isMap === this.isMap) return;
    this.isMap = isMap;
    this.history.host.raiseGap(this.name, `the channel is ${isMap ? 'now' : 'no longer'} a map`);
  }

  /** Returns true if this receiver's position is known to be on the same branch of the log as `position`. */
  continuesFrom(position: Position): boolean {
    const { position: current, epochHistory } = this;
    if (current === null) return false;
    if (current.epoch === position.epoch) return true;
    // A new leader's epoch history is adopted before the backfill that checks the current position.
    return this.isKnown(current) && containsPosition({ epochHistory, lastOffset: current.offset }, position);
  }

  startRecent(): void {
    this.recent ??= [];
  }
  endRecent(): void {
    this.recent = null;
    this.recentBytes = 0;
  }

  private buffer(message: Message): void {
    this.buffered.push(message);
    this.bufferedBytes += bytesOf(message);
    if (
      this.buffered.length > this.context.tuning.historyHeld ||
      this.bufferedBytes > this.context.tuning.historyHeldBytes
    ) {
      // Keep the buffered messages, and restart the channel at the oldest of them.
      this.skipTo(null, 'too many new messages arrived while this node was fetching missed ones from the history');
      this.drain();
      return;
    }
    this.backfill();
  }

  /** Delivers the buffered messages that now follow without a gap. */
  private drain(): void {
    const { buffered } = this;
    if (buffered.length === 0 || this.isDelivering) return;
    this.buffered = [];
    this.bufferedBytes = 0;
    for (const message of buffered) {
      const order = this.classify(message.position!);
      if (order === 'next') this.accept(message);
      else if (order === 'old') this.outdated(message);
      else {
        this.buffered.push(message);
        this.bufferedBytes += bytesOf(message);
      }
    }
  }

  // ── backfill ──

  /** Backfills with a new read, because the response to an earlier one may predate the messages that were lost. */
  check(): void {
    this.isCheckDue = this.reading;
    this.mayHaveMissed = this.position !== null;
    if (this.position === null) this.uncheckedUpTo = Number.POSITIVE_INFINITY;
    this.backfill();
  }

  /** Reads the messages after the last delivered one from the leader and delivers them. */
  backfill(): void {
    if (this.reading || this.closed || this.position === null) return;
    if (this.isDelivering) return this.context.clock.defer(() => this.backfill());
    this.reading = true;
    this.isCheckDue = false;
    this.reads++;
    this.history.reader.read(this.history.reader.requestFor(this.name, this.position), (response) => {
      this.reading = false;
      if (this.closed) return;
      if (response === null) return void this.context.clock.after(RETRY_MS * 4, () => this.backfill());
      const { isUnverified } = this;
      this.isUnverified = false;
      this.apply(response);
      if (isUnverified) this.history.recoveries.positionChanged(this.name);
      if (this.isCheckDue) this.backfill();
      else if (!this.reading) this.mayHaveMissed = false;
    });
  }

  private apply(response: ReadReply): void {
    if (response.outcome !== 'ok') return this.reset(response);
    this.adoptEpochs(response.epochHistory);
    const backfilled: (readonly [Message, Delivered])[] = [];
    for (const message of messagesOf(this.name, response))
      if (this.classify(message.position!) === 'next') backfilled.push([message, this.accept(message)]);
    this.counts.add(this.name, backfilled);
    if (backfilled.length > 0) this.context.meter.count('history_received_total', backfilled.length, 'healed');
    this.drain();
    if (this.position !== null && this.position.offset < response.lastOffset) return this.backfill();
    if (this.buffered.length === 0) return this.forgetOldEpochs();
    if (this.reads >= MAX_READS) return this.discardBuffered();
    this.context.clock.after(RETRY_MS, () => this.backfill());
  }

  /**
   * Discards buffered messages that are not in the leader's log. They were written on the other side of a partition.
   */
  private discardBuffered(): void {
    this.buffered = [];
    this.bufferedBytes = 0;
    this.reads = 0;
    this.raiseGap('this node delivered messages that are no longer in the history of the channel');
  }

  /** Handles a failed backfill by continuing from the buffered messages or from the leader's last offset. */
  private reset(response: ReadReply): void {
    const { epochHistory, lastOffset, outcome } = response;
    this.epochHistory = epochHistory;
    this.context.meter.count('history_received_total', 1, 'reset');
    const wantsLast = this.mayFetchLast(response) && this.isLatestOnly();
    const position = positionAt(
      epochHistory,
      Math.min(wantsLast ? lastOffset - 1 : lastOffset, this.firstBufferedOffset() - 1),
    );
    this.skipTo(position, `the history no longer contains the last delivered position (${outcome})`);
    this.reads = 0;
    this.history.recoveries.positionChanged(this.name);
    this.drain();
    if (this.buffered.length > 0) this.context.clock.after(RETRY_MS, () => this.backfill());
    else this.expect(lastOffset);
  }

  /** Returns true if the log's last message is newer than the delivered ones, and no read of it has failed yet. */
  private mayFetchLast({ epochHistory, lastOffset, outcome }: ReadReply): boolean {
    if (this.position === null || lastOffset === 0) return false;
    const { epoch, offset } = this.position;
    if (outcome === 'too_old') return offset < lastOffset - 1;
    const hasTried = offset === lastOffset - 1 && epoch === positionAt(epochHistory, offset).epoch;
    if (outcome !== 'unknown_epoch' || hasTried) return false;
    // If the log does not contain the position's epoch, only the current leader's messages are certainly newer.
    const [own, last] = [epochIndex(epochHistory, epoch), epochIndexAt(epochHistory, lastOffset)];
    return own < 0 ? last === epochHistory.length - 1 : last > own;
  }

  /** Returns true if a client must end with the channel's last message, even after a gap. */
  private isLatestOnly(): boolean {
    const subscribers = this.history.host.channels.find(this.name)?.localSubscribers?.all() ?? [];
    return [...subscribers].some((subscriber) => subscriber.isLatestOnly?.(this.name));
  }

  /** Returns the first offset of the last contiguous run of buffered messages that belong to the known epoch history. */
  private firstBufferedOffset(): number {
    let first = Number.POSITIVE_INFINITY;
    let last = -1;
    for (const { position } of this.buffered) {
      if (!this.isKnown(position!)) continue;
      if (position!.offset !== last + 1) first = position!.offset;
      last = position!.offset;
    }
    return first;
  }

  // ── positions from the leader ──

  /**
   * Handles the position that a new leader announced, and backfills if this receiver is behind or on another branch.
   */
  onLeaderPosition(epochHistory: EpochHistory, lastOffset: number): void {
    this.adoptEpochs(epochHistory);
    this.uncheckedUpTo = Math.max(this.uncheckedUpTo, lastOffset);
    if (this.position === null) return;
    this.drain();
    if (!containsPosition({ epochHistory, lastOffset }, this.position) || this.position.offset < lastOffset)
      this.backfill();
    else this.forgetOldEpochs();
  }

  /** Ignores the delayed list of a former leader, with which that leader's duplicates would count as new messages. */
  private adoptEpochs(epochHistory: EpochHistory): void {
    const last = epochIndex(this.epochHistory, epochHistory.at(-1)?.epoch ?? '');
    const isOutdated = last >= 0 && last < epochIndex(this.epochHistory, this.position?.epoch ?? '');
    if (!isOutdated) this.epochHistory = epochHistory;
  }

  /**
   * A durable channel can have an epoch for each of its messages. A duplicate from a forgotten epoch is counted as a delivery and
   * buffered until a backfill identifies it, so an epoch stays known for as long as a publisher can wait for that count.
   */
  private forgetOldEpochs(): void {
    const epoch = this.position?.epoch ?? '';
    if (this.closed || this.cancelForgetting !== null || epochIndex(this.epochHistory, epoch) < 2) return;
    this.cancelForgetting = this.context.clock.after(this.counts.retentionMs, () => {
      this.cancelForgetting = null;
      this.epochHistory = this.epochHistory.slice(Math.max(0, epochIndex(this.epochHistory, epoch) - 1));
      this.forgetOldEpochs();
    });
  }

  close(): void {
    this.closed = true;
    this.cancelForgetting?.();
  }

  /** Backfills if live messages do not reach `offset` soon. */
  expect(offset: number): void {
    if (this.isBehind(offset)) this.context.clock.after(EXPECT_MS, () => this.isBehind(offset) && this.backfill());
  }
  private isBehind(offset: number): boolean {
    return !this.closed && this.position !== null && this.position.offset < offset;
  }

  /** Returns false if a leader's report that the log ends at this offset may predate messages that this node has missed. */
  mayBeginAt(lastOffset: number): boolean {
    return this.position !== null || lastOffset >= this.uncheckedUpTo;
  }

  /** Sets the initial position if no message has arrived yet. */
  begin(epochHistory: EpochHistory, lastOffset: number): void {
    // If a live message has set the position, the epoch history is still empty. The receiver needs that history to
    // recognize the delayed messages of a former leader.
    if (this.position === null || this.epochHistory.length === 0) this.epochHistory = epochHistory;
    if (this.position !== null) return this.expect(lastOffset);
    this.position = positionAt(epochHistory, lastOffset);
    this.startOffset ??= lastOffset;
    this.observer?.began();
    this.forgetOldEpochs();
    this.history.recoveries.positionChanged(this.name);
  }
}
