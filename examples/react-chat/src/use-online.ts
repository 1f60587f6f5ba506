/** The users on a presence channel. The list is read once for each subscribe, and join and leave events keep it current. */
import type { Centrifuge } from 'centrifuge';
import { useEffect, useState } from 'react';
import { request } from './use-room';

/** Returns the user IDs, or null while the client is connecting. */
export function useOnline(client: Centrifuge, channel: string): readonly string[] | null {
  const [users, setUsers] = useState<readonly string[] | null>(null);

  useEffect(() => {
    const subscription = client.newSubscription(channel, { joinLeave: true });
    const userByClient = new Map<string, string>();
    /** The clients that have left while the list is loading. The list can be older than their events. */
    let departed: Set<string> | null = null;
    let cancel = () => {};
    const show = () => setUsers(departed ? null : [...new Set(userByClient.values())].sort());

    subscription.on('subscribing', () => {
      cancel();
      userByClient.clear();
      departed = new Set();
      show();
    });
    subscription.on('subscribed', () => {
      const readList = () => subscription.presence();
      cancel = request(subscription, readList, ({ clients }) => {
        for (const [id, { user }] of Object.entries(clients)) if (!departed?.has(id)) userByClient.set(id, user);
        departed = null;
        show();
      });
    });
    subscription.on('join', ({ info }) => {
      userByClient.set(info.client, info.user);
      show();
    });
    subscription.on('leave', ({ info }) => {
      userByClient.delete(info.client);
      departed?.add(info.client);
      show();
    });
    subscription.subscribe();
    return () => {
      cancel();
      client.removeSubscription(subscription);
    };
  }, [client, channel]);

  return users;
}
