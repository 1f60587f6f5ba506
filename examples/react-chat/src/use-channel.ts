/** A React hook for one channel with history and presence. It depends only on React and centrifuge-js. */
import { type Centrifuge, type PublicationContext, SubscriptionState } from 'centrifuge';
import { useEffect, useState } from 'react';

export interface ChannelMessage<Data> {
  /** The message's place in the channel, which identifies and orders it. */
  readonly offset: number;
  readonly data: Data;
}

export interface Channel<Data> {
  /** `subscribing` also means that the client is reconnecting. `unsubscribed` means that the server refused the channel. */
  readonly state: SubscriptionState;
  /** The latest messages, oldest first. */
  readonly messages: readonly ChannelMessage<Data>[];
  /** The IDs of the users who are subscribed. */
  readonly users: readonly string[];
}

/** A client can have only one subscription to a channel, so call this hook once and pass its result down. */
export function useChannel<Data>(client: Centrifuge, name: string, limit = 50): Channel<Data> {
  const [state, setState] = useState(SubscriptionState.Subscribing);
  const [messages, setMessages] = useState<readonly ChannelMessage<Data>[]>([]);
  const [users, setUsers] = useState<readonly string[]>([]);

  useEffect(() => {
    const subscription = client.newSubscription(name, { joinLeave: true });
    let isActive = true;
    let hasHistory = false;

    // A message can arrive both live and in the history response.
    const add = (publications: readonly PublicationContext[]) =>
      setMessages((known) => {
        const byOffset = new Map(known.map((message) => [message.offset, message]));
        for (const { offset = 0, data } of publications) byOffset.set(offset, { offset, data });
        return [...byOffset.values()].sort((a, b) => a.offset - b.offset).slice(-limit);
      });

    const loadHistory = async () => {
      const { publications } = await subscription.history({ limit, reverse: true });
      hasHistory = true;
      if (isActive) add(publications);
    };

    const loadUsers = async () => {
      const { clients } = await subscription.presence();
      if (isActive) setUsers([...new Set(Object.values(clients).map(({ user }) => user))].sort());
    };

    // A request can fail while a node is down. If the connection is lost, the next `subscribed` event loads the data.
    const run = (load: () => Promise<void>) => {
      if (isActive && subscription.state === SubscriptionState.Subscribed)
        load().catch(() => setTimeout(run, 1000, load));
    };

    subscription.on('state', ({ newState }) => setState(newState));
    subscription.on('subscribed', ({ recovered }) => {
      // After a recovery, the missed messages arrive as publications. Otherwise the list must be loaded again.
      if (!recovered) {
        hasHistory = false;
        setMessages([]);
      }
      if (!hasHistory) run(loadHistory);
      run(loadUsers);
    });
    subscription.on('publication', (publication) => add([publication]));
    subscription.on('join', () => run(loadUsers));
    subscription.on('leave', () => run(loadUsers));
    subscription.subscribe();

    return () => {
      isActive = false;
      subscription.removeAllListeners();
      client.removeSubscription(subscription);
      setMessages([]);
      setUsers([]);
    };
  }, [client, name, limit]);

  return { state, messages, users };
}
