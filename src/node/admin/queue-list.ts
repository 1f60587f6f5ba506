/** The queues of the whole mesh: what waits in each topic of each node, and whether somebody takes it. */

import type { QueueReport } from '../../api/backplane.js';
import type { Queue } from '../../api/queue/queue.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { gatherRows } from '../../core/mesh/scatter-gather.js';

/** Returns what asks all nodes; also makes this node answer. */
export function listQueues(mesh: Mesh, queue: Queue): (done: (queues: readonly QueueReport[]) => void) => void {
  const own = (): QueueReport[] => {
    const ages = queue.ages();
    const unacknowledged = queue.unacknowledged();
    const consumers = queue.consumers();
    return [...queue.depths()].map(([topic, waiting]) => ({
      node: mesh.nodeId,
      topic,
      waiting,
      seconds: ages.get(topic) ?? 0,
      unacknowledged: unacknowledged.get(topic) ?? 0,
      consumers: consumers.get(topic) ?? 0,
    }));
  };
  return gatherRows(mesh, 'queues', own);
}
