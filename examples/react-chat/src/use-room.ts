/** Subscribes to a room without its backlog, and keeps an unread count that all of the user's devices share. */
import { type Centrifuge, type MessageContext, type Subscription, SubscriptionState } from 'centrifuge';
import { useEffect, useState } from 'react';

const CONSUMER = { 'lumesh.consumer': 'read', 'lumesh.shared': true, 'lumesh.acks': true, 'lumesh.replay': false };

const noticeHandlers = new Map<string, (offset: number) => void>();

/** Handles the client's `message` events, which report the acknowledgements of all devices. */
export function onNotice({ data }: MessageContext): void {
  const notice = data['lumesh.acknowledged'];
  noticeHandlers.get(notice?.channel)?.(notice.offset);
}

export interface Room {
  readonly subscription: Subscription | null;
  readonly unread: number;
}

/** A client can have only one subscription to a channel, so call this hook once for each room. */
export function useRoom(client: Centrifuge, channel: string): Room {
  const [subscription, setSubscription] = useState<Subscription | null>(null);
  const [lastOffset, setLastOffset] = useState(0);
  const [readOffset, setReadOffset] = useState(0);

  useEffect(() => {
    const room = client.newSubscription(channel, { data: CONSUMER });
    // A notice can arrive before the subscribe reply, and can be newer than that reply.
    let noticed = 0;
    noticeHandlers.set(channel, (offset) => {
      noticed = offset;
      setReadOffset(offset);
    });
    room.on('subscribing', () => {
      noticed = 0;
    });
    room.on('subscribed', ({ data }) => {
      setReadOffset(Math.max(noticed, data['lumesh.acknowledged']));
      setLastOffset(data['lumesh.acknowledged'] + data['lumesh.unread']);
    });
    room.on('publication', ({ offset = 0 }) => setLastOffset((last) => Math.max(last, offset)));
    room.subscribe();
    setSubscription(room);
    return () => {
      noticeHandlers.delete(channel);
      client.removeSubscription(room);
    };
  }, [client, channel]);

  return { subscription, unread: Math.max(0, lastOffset - readOffset) };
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
