/** The admin methods that describe the nodes and the links between them. */
import * as z from 'zod';
import { type AdminMethod, count, flag, type Infer, number, text, texts } from './declaration.js';
import { expected, noParams } from './params.js';

const stats = z.object({
  seconds: number('Uptime. All counters cover this period.'),
  publishes: count('Publishes that entered the cluster at this node.'),
  deliveries: count('Messages delivered to subscribers on this node.'),
  received: count('Messages received from clients.'),
  drops: z.record(z.string(), z.int()).describe('Dropped messages and connections, by reason.'),
  cpuSeconds: number('CPU time used by the process.'),
  memoryBytes: count('Resident memory of the process.'),
  loopDelayMs: number('Maximum event-loop delay in the last second.'),
  bounds: z.object({
    historyBytes: count('Memory limit for history, either configured or derived from the available memory.'),
    waitingBytes: count('Memory limit for all send buffers, either configured or derived from the available memory.'),
    webhookBytes: count('Memory limit for undelivered webhook events. Releases before 0.5.0 omit it.').optional(),
  }),
});
export type NodeStats = Infer<typeof stats>;

const linkStats = {
  roundTripMs: number('Round-trip time in milliseconds.').nullable(),
  lastCanaryMs: number('Milliseconds since the peer last answered a test message.').nullable(),
  queueBytes: count('Bytes queued for sending.'),
  dropped: count('Number of dropped messages.'),
};

const node = z.object({
  nodeId: text('The node name.'),
  state: text('alive, suspect, dead or left. The responding node can also be joining, starting or leaving.'),
  role: text('joining, full, or leaving.'),
  address: text('The host:port for peer connections.'),
  api: text('The host:port of the API.'),
  version: text('The lumesh version.'),
  zone: text('The failure domain (node.zone). Empty for a node of a release before 0.3.0.'),
  self: flag('True for the responding node and, with --workers, for every node that shares its port.'),
  connections: count('Number of client connections, or null if the node did not respond in time.').nullable(),
  channels: count('Number of channels with subscribers on the node.').nullable(),
  subscriptions: count('Number of subscriptions on the node.').nullable(),
  reasons: texts(
    'The reasons that /readyz reports. Empty if the node is ready, and null if it did not respond in time.',
  ).nullable(),
  figures: stats.nullable().describe('Node statistics, or null if the node did not respond in time.'),
  gone: z
    .object({
      seconds: count('Time since the responding node learned of the departure.'),
      why: text('The reason for the departure.'),
    })
    .nullable()
    .describe('Null for a live node.'),
  link: z
    .object({
      ...linkStats,
      digest: text(
        'Hash of the last member list that the node announced. Nodes that agree on the members have the same hash.',
      ),
    })
    .nullable()
    .describe('The link from the responding node. Null for the responding node itself.'),
});
export type NodeReport = Infer<typeof node>;

const link = z.object({
  from: text('The reporting node.'),
  to: text('The peer node.'),
  state: z.enum(['open', 'closed']),
  through: text('The relay node, if the link is not direct.').nullable(),
  ...linkStats,
});
export type LinkReport = Infer<typeof link>;

export const NODE_METHODS = {
  nodes: {
    summary: 'List the cluster members known to this node.',
    route: 'GET /v1/nodes',
    role: 'read',
    params: z.object({
      gone: z
        .boolean(expected('true or false'))
        .default(false)
        .describe('Includes nodes that died or left within the last hour.'),
    }),
    result: z.array(node),
    onPrimary: true,
  },
  links: {
    summary: 'List the peer links of every node.',
    route: 'GET /v1/links',
    role: 'read',
    params: noParams,
    result: z.array(link),
  },
  version: {
    summary: 'Get the version and node name.',
    route: 'GET /v1/version',
    role: 'read',
    params: noParams,
    result: z.object({
      version: text('The lumesh version.'),
      node: text('The node name, or the machine name with --workers.'),
      nodes: texts('The nodes that share the port. Present with --workers only.').optional(),
    }),
  },
} satisfies Record<string, AdminMethod>;
