/** Counts the subscribers of channels across the cluster. Pattern subscriptions do not count. */
import { PUSHER } from '../../core/features.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { requestAll } from '../../core/mesh/scatter-gather.js';
import { readAnswer } from '../../core/peers/json-requests.js';
import { HttpError } from './http-error.js';

const REQUEST = `${PUSHER}.count`;

export function serveSubscriberCounts(mesh: Mesh): void {
  mesh.handle(REQUEST, (body, reply) =>
    reply(true, Buffer.from(JSON.stringify(mesh.subscribersOf(Buffer.from(body).toString())))),
  );
}

/** Nodes of older releases have no Pusher clients and are not asked. */
export function countSubscribers(mesh: Mesh, channel: string): Promise<number> {
  const older = mesh.membersLacking(PUSHER);
  const nodes = [mesh.nodeId, ...mesh.members().map(({ nodeId }) => nodeId)].filter((id) => !older.includes(id));
  return new Promise((resolve, reject) => {
    const sum: Parameters<typeof requestAll>[3] = (outcomes) => {
      let total = 0;
      for (const [nodeId, outcome] of outcomes) {
        if (!outcome.ok && outcome.reason !== 'no_such_node') return reject(noResponse([nodeId]));
        total += Number(readAnswer(outcome));
      }
      resolve(total);
    };
    requestAll(mesh, REQUEST, Buffer.from(channel), sum, nodes);
  });
}

export const noResponse = (nodes: readonly string[]): HttpError =>
  new HttpError(503, `no response from node ${nodes.join(', ')}; retry the request`);
