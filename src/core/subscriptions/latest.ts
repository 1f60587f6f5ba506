/** Subscriptions to the channels of `clients.latestOnly` start with the last message that the subscriber may see. */
import { allows, type ChannelKind } from '../channels/channel-kind.js';
import { isExcluded } from '../message/exclusion.js';
import type { Message, Since, SubscribeOptions } from '../message/message.js';
import type { Subscriber } from '../ports.js';

export const LAST_MESSAGE: Since = { epoch: '', offset: -1 };
/** The messages that are searched if the subscriber may not see the last one. */
export const LAST_MESSAGES: Since = { epoch: '', offset: -300 };

/** Returns false for the subscriptions of consumers and maps, which need every message. */
export function maySkip({ records }: Subscriber, name: string): boolean {
  const start = records?.get(name)?.start;
  return start !== 'consumer' && start !== 'map';
}

/** Returns the options for a new subscription. A request that names its own start is unchanged. */
export function startingAtLatest(
  subscriber: Subscriber,
  name: string,
  kind: ChannelKind,
  options: SubscribeOptions,
): SubscribeOptions {
  if (options.since || options.consumer || options.map) return options;
  if (!allows(kind, 'history') || !subscriber.isLatestOnly?.(name)) return options;
  return { ...options, since: LAST_MESSAGE, isLatest: true };
}

export function lastVisible(subscriber: Subscriber, name: string, messages: readonly Message[]): Message | undefined {
  return messages.findLast(
    (message) => !isExcluded(subscriber, message) && (subscriber.accepts?.(message, name) ?? true),
  );
}
