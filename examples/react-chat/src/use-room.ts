/** Subscribes to a room without its backlog, and receives the unread count that all of the user's devices share. */
import {
  type Centrifuge,
  type MessageContext,
  type SubscribedContext,
  type Subscription,
  SubscriptionState,
} from 'centrifuge';
import { useEffect, useState, useSyncExternalStore } from 'react';

const CONSUMER = { 'lumesh.consumer': 'read', 'lumesh.shared': true, 'lumesh.replay': false, 'lumesh.badge': true };
/** The code with which a subscription ends if its read position is deleted. */
const CONSUMER_DELETED = 2101;

const badgeHandlers = new Map<string, (count: number) => void>();

/** Handles the client's `message` events, which report each change of a badge. */
export function onNotice({ data }: MessageContext): void {
  const notice = data['lumesh.badge'];
  badgeHandlers.get(notice?.channel)?.(notice.count);
}

export interface Room {
  readonly subscription: Subscription | null;
  /** The number of unread messages, up to 100. */
  readonly badge: number;
}

/** A client can have only one subscription to a channel, so call this hook once for each room. */
export function useRoom(client: Centrifuge, channel: string): Room {
  const [subscription, setSubscription] = useState<Subscription | null>(null);
  const [badge, setBadge] = useState(0);

  useEffect(() => {
    const room = client.newSubscription(channel, { data: CONSUMER });
    badgeHandlers.set(channel, setBadge);
    room.on('subscribed', ({ data }) => setBadge(data['lumesh.badge']));
    room.on('unsubscribed', ({ code }) => code === CONSUMER_DELETED && room.subscribe());
    room.subscribe();
    setSubscription(room);
    return () => {
      badgeHandlers.delete(channel);
      client.removeSubscription(room);
    };
  }, [client, channel]);

  return { subscription, badge };
}

function onVisibilityChange(listener: () => void) {
  document.addEventListener('visibilitychange', listener);
  return () => document.removeEventListener('visibilitychange', listener);
}

/** Acknowledges the messages up to `offset` while the page is visible. */
export function useMarkAsRead(client: Centrifuge, subscription: Subscription, offset: number): void {
  const isHidden = useSyncExternalStore(onVisibilityChange, () => document.hidden);

  useEffect(() => {
    if (isHidden || offset === 0) return;
    let cancel = () => {};
    const acknowledge = () => {
      cancel();
      cancel = request(subscription, () => client.rpc('lumesh.ack', { channel: subscription.channel, offset }));
    };
    acknowledge();
    // The read position may have been reset while the subscription was inactive. Without a recovery, as after a restore,
    // the offset can belong to another message, and the room is loaded again.
    const onSubscribed = ({ recovered }: SubscribedContext) => (recovered ? acknowledge() : cancel());
    subscription.on('subscribed', onSubscribed);
    return () => {
      cancel();
      subscription.off('subscribed', onSubscribed);
    };
  }, [client, subscription, offset, isHidden]);
}

/**
 * Runs a request as soon as the subscription is active, and repeats it until it succeeds, because it can fail while a node
 * is down. Returns a function that cancels it.
 */
export function request<Result>(
  subscription: Subscription,
  send: () => Promise<Result>,
  onResult: (result: Result) => void = () => {},
): () => void {
  let isCancelled = false;
  const attempt = () => {
    if (isCancelled || subscription.state === SubscriptionState.Unsubscribed) return;
    subscription
      .ready()
      .then(async () => {
        if (isCancelled) return;
        const result = await send();
        if (!isCancelled) onResult(result);
      })
      .catch(() => setTimeout(attempt, 1000));
  };
  attempt();
  return () => {
    isCancelled = true;
  };
}
