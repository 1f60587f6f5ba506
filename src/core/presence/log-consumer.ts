/** Connects presence to history, which stores and replicates the presence logs without knowing their contents. */

import { channelOfPresenceLog, isOccupancyKey } from '../channels/presence-log-name.js';
import type { HistoryPolicies } from '../history/log/policy.js';
import type { LogConsumer } from '../history/ports.js';
import type { HistoryRule } from '../mesh-options.js';
import type { Message, SubscribeOutcome } from '../message/message.js';
import type { Subscriber } from '../ports.js';
import { readEntry } from './entry-codec.js';
import type { LocalViews } from './local-views.js';
import type { PresenceNotifier } from './notifier.js';
import { ttlFor } from './presence-log.js';
import type { PresenceReconciler } from './reconciler.js';

/** The policy of a presence log until its leader sets the retention (presence-log.ts). */
const INITIAL_POLICY: HistoryRule = { channels: [], size: 100, ttlMs: 300_000 };

export class PresenceConsumer implements LogConsumer {
  constructor(
    private readonly reconciler: PresenceReconciler,
    private readonly notifier: PresenceNotifier,
    private readonly views: LocalViews,
  ) {}

  owns(name: string): boolean {
    return channelOfPresenceLog(name) !== null;
  }

  ruleFor(name: string, policies: Pick<HistoryPolicies, 'match'>): HistoryRule | null {
    const channel = channelOfPresenceLog(name);
    return channel !== null && policies.match(channel)?.presence ? INITIAL_POLICY : null;
  }

  ttlAfter(data: Uint8Array | undefined): number {
    return ttlFor((data && readEntry(data)?.clients) ?? 0);
  }

  leadershipBegan(name: string): void {
    this.reconciler.schedule(channelOfPresenceLog(name)!);
  }

  committed(message: Message): boolean {
    const channel = channelOfPresenceLog(message.channel)!;
    this.notifier.committed(channel, message.position!.offset);
    // Occupancy logs have no subscribers, so their entries are not routed.
    return this.reconciler.committed(channel, message) && !isOccupancyKey(channel);
  }

  snapshot(name: string, limit: number): Uint8Array | null {
    const channel = channelOfPresenceLog(name)!;
    return this.reconciler.members(channel, limit);
  }

  subscribed(name: string, subscriber: Subscriber, outcome: SubscribeOutcome): void {
    this.views.subscribed(name, subscriber, outcome);
  }

  delivering(message: Message): void {
    this.views.observe(message);
  }
}
