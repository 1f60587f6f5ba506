/** The method that returns the recent traffic of each node. */
import * as z from 'zod';
import { count, method, nextCursor, number, text } from './declaration.js';
import { pageByIndex } from './params.js';

const sample = z
  .object({
    ageSeconds: number('Time since the end of the interval.'),
    durationSeconds: number('Length of the interval, which is about 10 seconds unless the node was stalled.'),
    connections: count('Number of client connections at the end of the interval.'),
    publishes: count('Publishes and map writes that entered the cluster at this node during the interval.'),
    deliveries: count('Messages delivered to subscribers on this node during the interval.'),
    drops: count('Messages and connections dropped during the interval.'),
  })
  .meta({ title: 'Sample' });

export type Sample = z.infer<typeof sample>;

const nodeSamples = z
  .object({ node: text('The node name.'), samples: z.array(sample).describe('Consecutive intervals, oldest first.') })
  .meta({ title: 'NodeSamples' });

const example = { ageSeconds: 4.2, durationSeconds: 10, connections: 398, publishes: 170, deliveries: 510, drops: 0 };

export const listSamples = method({
  summary: 'Returns the traffic of each node over the last 15 minutes.',
  details: 'Each node keeps its own samples in memory. The result omits nodes that do not respond.',
  roles: ['read'],
  allowsScripts: false,
  kind: 'read',
  audit: false,
  params: z.strictObject(pageByIndex),
  result: z.object({ nodes: z.array(nodeSamples).describe('The nodes, sorted by name.'), nextCursor }),
  example: { params: {}, result: { nodes: [{ node: 'node-1', samples: [example] }], nextCursor: null } },
});
