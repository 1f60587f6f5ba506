/**
 * Orders the messages of channels with history for this node's pattern subscribers. A pattern does not name its channels, so
 * the node follows a channel from the first message that it receives, and only the channels that were recently active.
 */

import type { CoreContext } from '../../context.js';
import { isMapEntry } from '../../message/map-headers.js';
import type { Message, Position } from '../../message/message.js';
import type { Delivered } from '../../ports.js';
import type { LocalSubscribers } from '../../routing/channel-state.js';
import type { BackfillCounts } from './backfill-counts.js';
import type { ClientParts } from './parts.js';
import { ChannelReceiver, NOT_DELIVERED } from './receiver.js';

/** A channel is followed until between one and two times this many other channels have had a message. */
const GENERATION_SIZE = 10_000;

class PatternReceiver extends ChannelReceiver {
  override isMap = false;
  /** The subscribers of each pattern that matched the last message. */
  patterns: readonly LocalSubscribers[] = [];
  /** The position from which this receiver has delivered every message, or null if that is unknown. */
  first: Position | null = null;
  /** True once the receiver has skipped messages, so that those before `first` may already have been delivered. */
  private hasSkipped = false;
  /** The highest offset that this receiver has delivered from a known epoch, which is one in `epochHistory`. */
  private lastKnownOffset = 0;

  /** False once those patterns have lost their subscribers. A later subscriber must not receive the messages in between. */
  get isWanted(): boolean {
    return this.subscriberCount() > 0;
  }

  protected override subscriberCount(): number {
    return this.patterns.reduce((sum, { size }) => sum + size, 0);
  }

  protected override deliverToSubscribers(message: Message): Delivered {
    if (this.isKnown(message.position!))
      this.lastKnownOffset = Math.max(this.lastKnownOffset, message.position!.offset);
    if (isMapEntry(message) || !this.isWanted) return NOT_DELIVERED;
    return this.history.host.subscribers.deliverToPatterns(message);
  }

  /** A history that has expired or was evicted starts again at offset 0, which is not a loss for a live subscriber. */
  protected override raiseGap(reason: string, position?: Position | null): void {
    this.hasSkipped = true;
    this.lastKnownOffset = 0;
    if (position !== undefined) this.first = position && { ...position, offset: position.offset + 1 };
    if (position?.offset !== 0) this.history.host.raisePatternGapOn(this.name, reason);
  }

  /**
   * A former leader's message can arrive after the first one that this node received. It is delivered rather than lost,
   * and the gap tells the subscribers that it is out of order.
   */
  protected override outdated(message: Message): Delivered {
    if (this.hasSkipped || message.position!.offset >= this.first!.offset) return NOT_DELIVERED;
    this.history.host.raisePatternGapOn(this.name, 'a message arrived after a newer one, because the leader changed');
    return this.deliverToSubscribers(message);
  }

  /**
   * Leaders do not announce new epochs to patterns, so a message with the next offset is accepted in any epoch. If messages
   * are buffered, the history may have restarted and the offset may match by chance, so the epoch must be checked.
   *
   * The current position can therefore be in an unknown epoch. A message from a known epoch is still recognized as a
   * duplicate if its offset is at most `lastKnownOffset`.
   */
  protected override classify(position: Position): 'next' | 'old' | 'ahead' {
    if (this.position === null) return 'next';
    if (position.offset === this.position.offset + 1 && this.buffered.length === 0) return 'next';
    return position.offset <= this.lastKnownOffset && this.isKnown(position) ? 'old' : super.classify(position);
  }

  override close(): void {
    super.close();
    if (this.buffered.length > 0 && this.isWanted)
      this.raiseGap('too many channels had messages while this node was fetching missed ones from the history');
  }
}

export class PatternReceivers {
  private recent = new Map<string, PatternReceiver>();
  private older = new Map<string, PatternReceiver>();

  constructor(
    private readonly context: CoreContext,
    private readonly history: ClientParts,
    private readonly counts: BackfillCounts,
  ) {}

  /** Handles a live message, and adds the number of pattern subscribers that receive it to `before`. */
  receive(message: Message, before: Delivered): Delivered {
    const patterns = this.subscribersOf(message.channel);
    if (patterns === null) return before;
    const receiver = this.follow(message);
    receiver.patterns = patterns;
    const { success, fail } = receiver.receive(message);
    return { success: before.success + success, fail: before.fail + fail };
  }

  /** Returns the subscribers of each local pattern that matches the channel, or null if there are none. */
  private subscribersOf(channel: string): LocalSubscribers[] | null {
    let found: LocalSubscribers[] | null = null;
    for (const { localSubscribers } of this.history.host.channels.matching(channel)) {
      if (localSubscribers === null) continue;
      found ??= [];
      found.push(localSubscribers);
    }
    return found;
  }

  /** Returns the receiver of the message's channel, which starts with this message if there is none. */
  private follow({ channel, position }: Message): PatternReceiver {
    const known = this.recent.get(channel);
    if (known?.isWanted) return known;
    let receiver = known ?? this.older.get(channel);
    this.older.delete(channel);
    if (!receiver?.isWanted) {
      receiver?.close();
      receiver = new PatternReceiver(channel, this.context, this.history, this.counts);
      receiver.first = position!;
    }
    if (this.recent.size >= GENERATION_SIZE) this.forgetOlder();
    this.recent.set(channel, receiver);
    return receiver;
  }

  private forgetOlder(): void {
    const { older } = this;
    this.older = this.recent;
    this.recent = new Map();
    for (const receiver of older.values()) receiver.close();
  }

  /**
   * Returns the receivers that can fetch all that local patterns may have missed of these channels since some point.
   * Returns null if a channel was not followed at that point. `isLater` is true for the epochs that began after it.
   */
  covering(channels: Iterable<string>, isLater: (epoch: string) => boolean): ChannelReceiver[] | null {
    const receivers: ChannelReceiver[] = [];
    for (const channel of channels) {
      if (this.subscribersOf(channel) === null || this.history.ruleFor(channel)?.map) continue;
      const receiver = this.recent.get(channel) ?? this.older.get(channel);
      if (!receiver?.isWanted) return null;
      const { first } = receiver;
      if (first === null || (first.offset > 1 && isLater(first.epoch))) return null;
      receivers.push(receiver);
    }
    return receivers;
  }

  stop(): void {
    for (const receiver of [...this.recent.values(), ...this.older.values()]) {
      receiver.patterns = [];
      receiver.close();
    }
    this.recent.clear();
    this.older.clear();
  }
}
