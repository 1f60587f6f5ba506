/** Notifies subscribers and the operator of a gap, which is a period in which this node may have missed messages. */
import { isInternalChannel } from '../channels/internal-names.js';
import { isPatternName, type Pattern, patternOf } from '../channels/pattern.js';
import { patternsOf } from '../history/log/policy.js';
import type { Peer } from '../peers/peer.js';
import type { Loss } from '../ports.js';
import type { MeshComponents } from './components.js';
import { LossNotices } from './loss-notices.js';

type GapListener = (channel: string | null, peer: string, why: string, loss: Loss) => void;

export class Gaps {
  readonly notices: LossNotices;
  private report: GapListener = () => {};

  constructor(private readonly parts: MeshComponents) {
    this.notices = new LossNotices(parts);
  }

  /**
   * Calls `fn` when messages may have been lost. An empty `peer` means any publisher, and a null `channel` any channel.
   */
  onGap(fn: GapListener): void {
    this.report = fn;
  }

  /**
   * Reports that messages from `peer` may have been missed. A null `peer` means any publisher.
   *
   * A null `channel` means any channel. In that case, this method notifies only the clients whose pattern can match a
   * channel with history. The other affected clients are notified when the peer's loss report arrives.
   *
   * Pass `isLoss: false` if the gap does not show that a connected client has missed a message. It then reaches only
   * scripts, backends and the clients that track a position.
   */
  raise(channel: string | null, peer: Peer | null, why: string, { isLoss = true } = {}): void {
    if (peer !== null) {
      this.parts.history?.receivers.check(peer, channel);
      // No local subscriber is affected.
      if (channel !== null && this.parts.subscribers.matching(channel).size === 0) return;
    }
    if (peer === null && channel !== null) this.parts.subscriptions.missed(channel);
    this.parts.ports.meter.count('gaps_total');
    const loss = { channel, hasHistory: channel !== null && (peer === null || this.parts.ruleFor(channel) !== null) };
    const isFilled = loss.hasHistory && peer !== null;
    this.record(loss, peer?.nodeId ?? '', why);
    this.notify(channel, isFilled);
    if (channel !== null) this.parts.presence?.missed(channel, peer === null);
    if (!isLoss) return;
    if (channel === null) return this.addHistoryPatternNotices();
    if (!isFilled) this.notices.add(channel, loss);
    this.addPatternNotices(channel, loss.hasHistory);
  }

  /** Reports a gap to the subscribers of the patterns that overlap `channels`. */
  raiseForPatterns(channels: readonly Pattern[]): void {
    const isAffected = (name: string): boolean => channels.some((other) => patternOf(name)?.overlaps(other));
    const patterns = this.parts.channels.subscribed().filter(isAffected);
    if (patterns.length === 0) return;
    const loss = { channel: null, hasHistory: true };
    this.parts.ports.meter.count('pattern_gaps_total');
    this.record(
      loss,
      '',
      'a leader of channels with history failed or was left out, and pattern subscriptions cannot recover',
    );
    for (const subscriber of this.parts.subscribers.gapListenersFor(isAffected)) subscriber.gap!(null);
    for (const name of patterns) this.notices.add(name, loss);
  }

  /** Reports a gap to the pattern subscribers of one channel. It names this node as the peer, because the history has no gap. */
  raiseForPatternsOn(channel: string, why: string): void {
    this.parts.ports.meter.count('pattern_gaps_total');
    this.record({ channel, hasHistory: true }, this.parts.peers.selfId, why);
    this.notify(channel, true);
    this.addPatternNotices(channel, true);
  }

  /** Notifies the clients whose pattern can match a channel with history. They cannot recover, and loss reports omit stored messages. */
  addHistoryPatternNotices(): void {
    const loss = { channel: null, hasHistory: true };
    for (const name of this.parts.channels.subscribed())
      if (isPatternName(name) && this.concernsHistory(name)) this.notices.add(name, loss);
  }

  private addPatternNotices(channel: string, hasHistory: boolean): void {
    if (isInternalChannel(channel) || this.parts.ruleFor(channel)?.map !== undefined) return;
    const loss = { channel: null, hasHistory };
    for (const { name } of this.parts.channels.matching(channel)) this.notices.add(name, loss);
  }

  /** Returns true if the channel has history, or if the pattern can match a channel with history. */
  concernsHistory(name: string): boolean {
    const pattern = patternOf(name);
    if (pattern === null) return this.parts.ruleFor(name) !== null;
    return patternsOf(this.parts.history?.policies.sets ?? [], () => true).some((other) => pattern.overlaps(other));
  }

  /** Makes the subscribers of a map subscribe again, as after a gap. */
  mapCleared(channel: string): void {
    this.report(channel, '', 'the map was cleared', { channel, hasHistory: true });
    this.notify(channel);
  }

  /**
   * Calls `Subscriber.gap` on the affected subscribers. If history backfills the gap (`isFilled`), only pattern
   * subscribers are notified.
   */
  notify(channel: string | null, isFilled = false): void {
    const { subscribers } = this.parts;
    if (channel === null) {
      for (const one of subscribers.gapListenersFor((name) => this.parts.ruleFor(name) === null)) one.gap!(null);
      return;
    }
    // Patterns do not match maps.
    const isMap = this.parts.ruleFor(channel)?.map !== undefined;
    for (const one of subscribers.matching(channel, isFilled))
      if (!isMap || (!isFilled && subscribers.isSubscribed(one, channel))) one.gap?.(channel);
  }

  private record(loss: Loss, peer: string, why: string): void {
    const { channel } = loss;
    this.parts.ports.log.warn('messages may have been missed', { event: 'gap', peer, channel, why });
    this.report(channel, peer, why, loss);
  }
}
