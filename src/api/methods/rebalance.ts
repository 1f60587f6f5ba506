/** The methods that even out the numbers of client connections of the nodes. */
import * as z from 'zod';
import { count, EXAMPLE_TIME, type Infer, method, text, time, unconfirmed } from './declaration.js';
import { expected, integer, noParams, shortText } from './params.js';

const rebalance = z.object({
  node: text('The node that runs the rebalance. The rebalance ends if that node stops.'),
  startedAt: time('The start of the rebalance.'),
  state: z
    .enum(['running', 'balanced', 'stopped'])
    .describe('`stopped` means that the rebalance ended before the load was even.'),
  reason: text('Why the rebalance has stopped. It is empty in the other states.'),
  closed: count('Number of connections that have been closed.'),
  connections: z.record(z.string(), z.int()).describe('The latest number of connections of each node that takes part.'),
});
export type Rebalance = Infer<typeof rebalance>;

const status = z.object({
  rebalance: rebalance.nullable().describe('The running or latest rebalance, or null if no running node has had one.'),
  unconfirmed,
});

const started = {
  node: 'node-1',
  startedAt: EXAMPLE_TIME,
  state: 'running',
  reason: '',
  closed: 0,
  connections: { 'node-1': 7500, 'node-2': 2500 },
} as const;

export const REBALANCE_METHODS = {
  'rebalance.start': method({
    summary:
      'Starts to close client connections on the nodes that have more than the mean, so that they reconnect to others.',
    details: 'The call returns at once. See [Rebalancing connections](../clustering.md#rebalancing-connections).',
    roles: ['write'],
    allowsScripts: false,
    kind: 'write',
    effect: 'change',
    audit: { target: ['nodes'] },
    params: z.strictObject({
      nodes: z
        .array(shortText.min(1), expected('a list of 1 to 1000 node IDs'))
        .min(1)
        .max(1000)
        .optional()
        .describe(
          'The nodes behind the load balancer. `*` matches any characters. The default is all nodes with client listeners. If some of them are gateways, it omits the other nodes that have no clients.',
        ),
      tolerancePercent: integer(1, 100)
        .default(15)
        .describe('The rebalance ends when every node is this close to the mean.'),
      perSecond: integer(1, 100_000)
        .default(250)
        .describe('The average number of connections that each node closes per second.'),
    }),
    result: rebalance,
    errors: {
      conflict: 'Another rebalance is running.',
      not_ready: 'One of the nodes is not ready or does not respond.',
    },
    example: { params: {}, result: started },
  }),
  'rebalance.status': method({
    summary: 'Reports the progress of a rebalance, whichever node runs it.',
    roles: ['read'],
    allowsScripts: true,
    kind: 'read',
    audit: false,
    params: noParams,
    result: status,
    example: { params: {}, result: { rebalance: started, unconfirmed: [] } },
  }),
  'rebalance.stop': method({
    summary: 'Stops the running rebalance, if there is one.',
    roles: ['write'],
    allowsScripts: false,
    kind: 'idempotent',
    effect: 'change',
    audit: { target: [], result: ['unconfirmed'] },
    params: noParams,
    result: status,
    example: {
      params: {},
      result: { rebalance: { ...started, state: 'stopped', reason: 'a user stopped it' }, unconfirmed: [] },
    },
  }),
};
