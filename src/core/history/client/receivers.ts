/**
 * Holds a `ChannelReceiver` for each history channel with local subscribers, and decides when each one checks the leader
 * for missed messages.
 */

import type { CoreContext } from '../../context.js';
import type { StreamPosition } from '../../frames/history.js';
import { isMapEntry } from '../../message/map-headers.js';
import type { Message } from '../../message/message.js';
import type { Peer } from '../../peers/peer.js';
import type { Delivered } from '../../ports.js';
import type { ChannelState } from '../../routing/channel-state.js';
import { BackfillCounts } from './backfill-counts.js';
import type { ClientParts } from './parts.js';
import { PatternReceivers } from './pattern-receivers.js';
import { ChannelReceiver, NOT_DELIVERED } from './receiver.js';

/** Backfills start in batches of this many channels, with a pause between batches. */
const BACKFILL_BATCH_SIZE = 500;
const PAUSE_MS = 10;
/** A paced check starts no backfill while this many reads are waiting. */
const MAX_PACED_READS = 128;
/** Each login in progress lowers that limit by one, down to this. */
const MIN_PACED_READS = 32;

export class ChannelReceivers {
  readonly counts: BackfillCounts;
  /** The number of consumer subscribes in progress, to which paced checks yield. */
  logins = 0;
  private readonly byName = new Map<string, ChannelReceiver>();
  private readonly patterns: PatternReceivers;
  /** The receivers that wait for their turn in a paced check. */
  private readonly unchecked = new Set<ChannelReceiver>();

  constructor(
    private readonly context: CoreContext,
    private readonly history: ClientParts,
  ) {
    this.counts = new BackfillCounts(context);
    this.patterns = new PatternReceivers(context, history, this.counts);
  }

  find(name: string): ChannelReceiver | undefined {
    return this.byName.get(name);
  }

  /** Delivers a message from the leader in order, to the subscribers of its channel and of patterns. Patterns do not match maps. */
  deliver(channel: ChannelState | undefined, message: Message): Delivered {
    const receiver = this.byName.get(message.channel);
    if (isMapEntry(message)) return this.counts.addTo(receiver?.receive(message) ?? NOT_DELIVERED, message);
    const delivered = receiver?.receive(message) ?? this.history.host.subscribers.deliverToChannel(channel, message);
    return this.counts.addTo(this.patterns.receive(message, delivered), message);
  }

  /** Called when the channel gets its first local subscriber. `remove` is called when the last one leaves. */
  add(name: string): void {
    if (!this.byName.has(name))
      this.byName.set(name, new ChannelReceiver(name, this.context, this.history, this.counts));
  }
  remove(name: string): void {
    const receiver = this.byName.get(name);
    if (receiver === undefined) return;
    receiver.close();
    this.byName.delete(name);
    this.unchecked.delete(receiver);
  }

  onStreamPosition({ channel, epochHistory, lastOffset }: StreamPosition): void {
    this.byName.get(channel)?.onLeaderPosition(epochHistory, lastOffset);
  }

  /** Backfills after messages from `peer` may have been lost: on one channel, or on all channels that it leads. */
  check(peer: Peer, channel: string | null): void {
    if (channel !== null) return this.byName.get(channel)?.check();
    const isLed = (name: string): boolean => this.leaderIdOf(name) === peer.nodeId;
    this.backfill(({ name }) => !this.history.groupFor(name).isDurable && isLed(name));
    this.checkPaced((name) => this.history.groupFor(name).isDurable && isLed(name));
  }

  /**
   * Backfills each internal log and map whose leader has changed or restarted. On other logs, the next message reveals
   * that all replicas were lost. These may never get another entry, and their subscribers would keep the lost state.
   */
  viewChanged(): void {
    this.backfill((receiver) => {
      if (!receiver.isInternal && !receiver.isMap) return false;
      const before = receiver.leaderInstanceId;
      receiver.leaderInstanceId = this.instanceIdOf(this.leaderIdOf(receiver.name) ?? '');
      return receiver.leaderInstanceId !== before;
    });
  }

  /** Backfills the selected channels a few at a time, because each read may need the disks of several nodes. */
  checkPaced(isSelected: (name: string) => boolean): void {
    this.enqueue([...this.byName.values()].filter(({ name }) => isSelected(name)));
  }

  /** Records that a restore may have removed the positions of the selected channels. */
  markUnverified(isSelected: (name: string) => boolean): void {
    for (const receiver of this.byName.values())
      if (receiver.position !== null && isSelected(receiver.name)) receiver.isUnverified = true;
  }

  /** Backfills the channels for pattern subscribers. Returns false if that is impossible (`PatternReceivers.covering`). */
  checkPatterns(channels: Iterable<string>, isLater: (epoch: string) => boolean): boolean {
    const receivers = this.patterns.covering(channels, isLater);
    if (receivers !== null) this.enqueue(receivers);
    return receivers !== null;
  }

  private enqueue(receivers: readonly ChannelReceiver[]): void {
    const isRunning = this.unchecked.size > 0;
    for (const receiver of receivers) this.unchecked.add(receiver);
    if (!isRunning) this.checkNext();
  }

  private checkNext(): void {
    let room = Math.max(MIN_PACED_READS, MAX_PACED_READS - this.logins) - this.history.reader.waiting;
    for (const receiver of this.unchecked) {
      if (room-- <= 0) return void this.context.clock.after(PAUSE_MS, () => this.checkNext());
      this.unchecked.delete(receiver);
      receiver.check();
    }
  }

  private leaderIdOf(name: string): string | undefined {
    return this.history.groupFor(name).replicasOf(name)[0];
  }

  /** Returns the instance ID of the member with that node ID, or 0 if there is none. */
  private instanceIdOf(nodeId: string): number {
    return nodeId === this.context.selfId
      ? this.context.boot
      : (this.history.host.peers.find(nodeId)?.record.boot ?? 0);
  }

  private backfill(predicate: (receiver: ChannelReceiver) => boolean): void {
    let count = 0;
    for (const receiver of this.byName.values()) {
      if (!predicate(receiver)) continue;
      const wait = Math.floor(count++ / BACKFILL_BATCH_SIZE) * PAUSE_MS;
      if (wait === 0) receiver.check();
      else this.context.clock.after(wait, () => receiver.check());
    }
  }

  stop(): void {
    for (const receiver of this.byName.values()) receiver.close();
    this.byName.clear();
    this.patterns.stop();
    this.unchecked.clear();
  }
}
