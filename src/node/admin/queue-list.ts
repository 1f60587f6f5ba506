/** Lists the queue topics of every node with their depth and consumers. */

import type { QueueReport } from '../../api/backplane.js';
import type { Queue } from '../../api/queue/queue.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { gatherRows } from '../../core/mesh/scatter-gather.js';

/** Registers this node's request handler and returns a function that queries all nodes. */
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
