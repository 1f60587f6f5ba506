/** Takes connections on channels and off them, for scripts and the API: as the mesh does it, but that clients of a door are told. */

import type { Connection } from '../core/connection.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { Subscriber } from '../core/ports.js';

export type SubscriptionDispatch = Pick<Mesh, 'subscribe' | 'unsubscribe' | 'unsubscribeAll'>;

export function createSubscribing(mesh: SubscriptionDispatch): SubscriptionDispatch {
  const doorOf = (subscriber: Subscriber) => (subscriber as Connection).door;
  return {
    subscribe(subscriber, channel, done, options) {
      const door = doorOf(subscriber);
      if (door) door.subscribe(channel, done);
      else mesh.subscribe(subscriber, channel, done, options);
    },
    unsubscribe: (subscriber, channel) =>
      doorOf(subscriber)?.unsubscribe(channel) ?? mesh.unsubscribe(subscriber, channel),
    unsubscribeAll(subscriber, kind) {
      const door = doorOf(subscriber);
      if (door) door.unsubscribeAll();
      else mesh.unsubscribeAll(subscriber, kind);
    },
  };
}
