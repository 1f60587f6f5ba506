/** Counts the subscribers of channels across the cluster. Pattern subscriptions do not count. */
import type { Mesh } from '../../core/mesh/mesh.js';
import { TEXT } from '../../core/peers/request.js';
import { HttpError } from './http-error.js';

export type CountSubscribers = (channel: string) => Promise<number>;

/** Registers this node's request handler and returns a function that queries all nodes. */
export function subscriberCounts(mesh: Mesh): CountSubscribers {
  const request = mesh.cluster.defineRequest<string, number>(
    { op: 'pusher.count', request: TEXT },
    (channel, respond) => respond(mesh.subscriptions.subscribersOf(channel)),
  );
  return (channel) =>
    new Promise((resolve, reject) =>
      request.sendToAll(channel, (counts, failures) => {
        const silent = [...failures].filter(([, { reason }]) => reason !== 'no_such_node');
        if (silent.length > 0) reject(noResponse(silent.map(([nodeId]) => nodeId)));
        else resolve([...counts.values()].reduce<number>((sum, count) => sum + (count ?? 0), 0));
      }),
    );
}

export const noResponse = (nodes: readonly string[]): HttpError =>
  new HttpError(503, `no response from node ${nodes.join(', ')}; retry the request`);
