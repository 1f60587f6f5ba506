/** JSON schemas of the admin query results, for the OpenAPI document. */
import { CHANNEL, count, countOrNull, millisecondsOrNull, object, type Schema, text } from './json-schema.js';

const figures = object({
  seconds: { type: 'number', description: 'Uptime. All counters cover this period.' },
  publishes: count('Publishes that entered the cluster at this node.'),
  deliveries: count('Messages delivered to subscribers on this node.'),
  received: count('Messages received from clients.'),
  drops: {
    type: 'object',
    additionalProperties: { type: 'integer' },
    description: 'Dropped messages and connections, by reason.',
  },
  cpuSeconds: { type: 'number' },
  memoryBytes: count('Resident memory of the process.'),
  loopDelayMs: { type: 'number', description: 'Maximum event-loop delay in the last second.' },
  bounds: object({
    historyBytes: count('Memory limit for history, either configured or derived from the available memory.'),
    waitingBytes: count('Memory limit for all send buffers, either configured or derived from the available memory.'),
  }),
});

const link = {
  roundTripMs: millisecondsOrNull('Round-trip time in milliseconds.'),
  lastCanaryMs: millisecondsOrNull('Milliseconds since the peer last answered a test message on the data link.'),
  queueBytes: count('Bytes queued for sending.'),
  dropped: count('Number of dropped messages.'),
};

const node = object({
  nodeId: text('The node name.'),
  state: text('alive, suspect, dead or left. The responding node can also be joining, starting or leaving.'),
  role: text('joining, full, or leaving.'),
  address: text('The host:port for peer connections.'),
  api: text('The host:port of the API.'),
  version: text('The lumesh version.'),
  zone: text('The failure domain (node.zone). Empty for a node of a release before 0.3.0.'),
  self: {
    type: 'boolean',
    description: 'True for the responding node and, with --workers, for every node that shares its port.',
  },
  connections: countOrNull('Number of client connections, or null if the node did not respond in time.'),
  channels: countOrNull('Number of channels with subscribers on the node.'),
  subscriptions: countOrNull('Number of subscriptions on the node.'),
  reasons: {
    anyOf: [{ type: 'null' }, { type: 'array', items: { type: 'string' } }],
    description:
      'The reasons that /readyz reports. Empty if the node is ready, and null if it did not respond in time.',
  },
  figures: {
    anyOf: [{ type: 'null' }, figures],
    description: 'Node statistics, or null if the node did not respond in time.',
  },
  gone: {
    anyOf: [
      { type: 'null' },
      object({
        seconds: count('Time since the responding node learned of the departure.'),
        why: text('The reason for the departure.'),
      }),
    ],
    description: 'Null for a live node.',
  },
  link: {
    anyOf: [
      { type: 'null' },
      object({ ...link, digest: text('Digest of the last membership view that the node announced.') }),
    ],
    description: 'The link from the responding node. Null for the responding node itself.',
  },
});

const channelReport = object({
  channel: CHANNEL,
  subscribers: {
    type: 'object',
    additionalProperties: { type: ['integer', 'null'] },
    description: 'Subscriptions per node, including matching patterns. Null for a node that did not respond in time.',
  },
  patterns: {
    type: 'array',
    items: { type: 'string' },
    description: 'Subscribed patterns on any node that match the channel.',
  },
  owners: {
    type: 'array',
    items: { type: 'string' },
    description: 'The directory owners of the channel, in lookup order.',
  },
  route: {
    type: 'array',
    items: object({ nodeId: text('The node name.'), why: text('Why a publish would be sent to this node.') }),
  },
  history: {
    anyOf: [
      { type: 'null' },
      object({
        position: { type: ['string', 'null'], description: 'Position of the last message, or null if there is none.' },
        bytes: count('Approximate size of the retained messages.'),
        keepers: {
          type: 'array',
          items: object({
            nodeId: text('The node name.'),
            messages: countOrNull('Number of retained messages, or null if the node did not respond.'),
          }),
          description: 'The replicas, with the leader first.',
        },
      }),
    ],
    description: 'Null for a channel without history.',
  },
  presence: { type: 'boolean', description: 'True if presence is enabled for the channel.' },
  lookup: {
    anyOf: [{ type: 'null' }, object({ answeredBy: { type: ['string', 'null'] } })],
    description:
      'Null if the responding node owns the channel or holds a lease. Otherwise the route came from the owner `answeredBy`, which is null if no owner responded.',
  },
});

const next: Schema = {
  type: ['string', 'null'],
  description: 'The `after` value for the next page, or null on the last page.',
};
const matching = (what: string): Schema => ({
  type: 'object',
  additionalProperties: { type: ['integer', 'null'] },
  description: `Number of ${what} per node, across all pages. Null for a node that did not respond in time.`,
});

const channelList = object({
  channels: {
    type: 'array',
    items: object({
      channel: CHANNEL,
      subscribers: count('Number of subscribers in the cluster, excluding pattern subscribers.'),
      nodes: count('Number of nodes with subscribers.'),
    }),
  },
  next,
  matching: matching('matching channels'),
});

const connectionList = object({
  connections: {
    type: 'array',
    items: object({
      id: text('The client ID.'),
      node: text('The node that holds the connection.'),
      user: text('The user ID, or empty if none has been set.'),
      protocol: text('websocket or socket.'),
      address: text('ip:port'),
      seconds: count('Age of the connection.'),
      waitingBytes: count('Size of the send buffer.'),
      subscriptions: count('Number of subscribed channels and patterns.'),
      channels: {
        type: 'array',
        items: { type: 'string' },
        description: 'The first few subscribed channels and patterns.',
      },
    }),
  },
  next,
  matching: matching('matching connections'),
});

/** Result schemas, keyed by method name. */
export const REPORTS: Readonly<Record<string, Schema>> = {
  nodes: { type: 'array', items: node },
  channel: channelReport,
  'mesh.trace': object({
    s: count('Number of subscribers that the message was sent to.'),
    f: count('Number of subscribers that the message could not be sent to.'),
    way: {
      type: 'array',
      items: object({
        ms: { type: 'number', description: 'Time since the publish started.' },
        what: { enum: ['asked', 'answered', 'sent', 'delivered', 'silent'] },
        node: { type: ['string', 'null'], description: 'The node involved. Null means an owner of the channel.' },
        success: count('Successful deliveries of a `delivered` step.'),
        fail: count('Failed deliveries of a `delivered` step.'),
      }),
    },
  }),
  links: {
    type: 'array',
    items: object({
      from: text('The reporting node.'),
      to: text('The peer node.'),
      state: { enum: ['open', 'closed'] },
      through: { type: ['string', 'null'], description: 'The relay node, if the link is not direct.' },
      ...link,
    }),
  },
  traffic: {
    type: 'array',
    items: object({
      channel: CHANNEL,
      publishes: { type: 'number', description: 'Publishes per second, across the cluster.' },
      deliveries: { type: 'number', description: 'Deliveries per second, across the cluster.' },
    }),
  },
  scripts: {
    type: 'array',
    items: object({
      node: text('The node that runs the script.'),
      server: count('Index of the server in the configuration.'),
      protocol: text('websocket or socket.'),
      entry: text('Path of the entry file.'),
      version: text('Identical on all nodes that run the same files.'),
      seconds: count('Time since this version was loaded.'),
      reloads: count('Number of reloads.'),
      refused: { type: ['string', 'null'], description: 'The error that prevents the current files from loading.' },
      callbacks: count('Callbacks started.'),
      errors: count('Number of callbacks that failed.'),
      waiting: count('Number of suspended callbacks.'),
      connections: count('Number of connections that the script handles.'),
      timers: count('Number of active timers.'),
      memoryBytes: count('Memory used by the Lua VM.'),
      memoryLimitBytes: count('Memory limit of the Lua VM (lua.memoryLimitMb).'),
      latest: {
        type: 'array',
        items: object({
          at: { type: 'string', format: 'date-time' },
          callback: text('The callback that failed.'),
          error: text('Message and traceback.'),
          times: count('Number of occurrences.'),
        }),
        description: 'Recent errors, newest first.',
      },
    }),
  },
  queues: {
    type: 'array',
    items: object({
      node: text('The node that holds the queue.'),
      topic: text('The topic.'),
      waiting: count('Number of queued values.'),
      seconds: { type: 'number', description: 'Age of the oldest queued value.' },
      unacknowledged: count('Number of values delivered but not yet acknowledged.'),
      consumers: count('Number of consuming connections.'),
    }),
  },
  events: {
    type: 'array',
    items: object({
      at: {
        type: 'string',
        format: 'date-time',
        description: 'Time of the event, from the first node that reported it.',
      },
      event: text('The event name.'),
      level: { enum: ['info', 'warn', 'error'] },
      text: text('The log message.'),
      times: count('Number of consecutive occurrences.'),
      nodes: { type: 'array', items: { type: 'string' }, description: 'The nodes that reported the event.' },
      fields: { type: 'object', description: 'The log fields.' },
    }),
  },
  channels: channelList,
  connections: connectionList,
  'connections.close': object({
    closed: count('Number of closed connections.'),
    unconfirmed: { type: 'array', items: { type: 'string' }, description: 'Nodes that did not respond in time.' },
  }),
};
