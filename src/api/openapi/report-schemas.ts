/** The JSON schemas of what people and tools ask of the whole mesh: nodes, links, channels, connections, scripts, events. */
import { CHANNEL, count, countOrNull, millisecondsOrNull, object, type Schema, text } from './json-schema.js';

const figures = object({
  seconds: { type: 'number', description: 'Since the node started; so are all sums.' },
  publishes: count('Publishes that entered the mesh there.'),
  deliveries: count('Messages handed to subscribers there.'),
  received: count('Messages from its clients.'),
  drops: {
    type: 'object',
    additionalProperties: { type: 'integer' },
    description: 'Messages and connections given up, by reason.',
  },
  cpuSeconds: { type: 'number' },
  memoryBytes: count('Resident memory of the process.'),
  loopDelayMs: { type: 'number', description: 'The worst delay of its event loop within the last second.' },
  bounds: object({
    historyBytes: count('What it may keep of histories: the setting, or what follows from the memory there.'),
    waitingBytes: count(
      'What may wait for all its clients together: the setting, or what follows from the memory there.',
    ),
  }),
});

const link = {
  roundTripMs: millisecondsOrNull('Round trip between the two.'),
  lastCanaryMs: millisecondsOrNull('Milliseconds since a message was last echoed over the data link.'),
  queueBytes: count('Bytes that wait to be sent.'),
  dropped: count('Messages that were refused.'),
};

const node = object({
  nodeId: text('Name of the node.'),
  state: text('alive or suspect; of the node that answered also joining, starting, leaving; dead or left.'),
  role: text('joining, full, or leaving.'),
  address: text('host:port that peers use.'),
  api: text('host:port of its API.'),
  version: text('Version of lumesh that it runs.'),
  self: { type: 'boolean', description: 'The node that answered; with --workers, each that shares its port.' },
  connections: countOrNull('Client connections; null where the node did not answer in time.'),
  channels: countOrNull('Channels with subscribers there.'),
  subscriptions: countOrNull('Subscriptions there.'),
  reasons: {
    anyOf: [{ type: 'null' }, { type: 'array', items: { type: 'string' } }],
    description: 'Why it is not ready, as its /readyz says; empty when it is, null where it did not answer in time.',
  },
  figures: { anyOf: [{ type: 'null' }, figures], description: 'Null where the node did not answer in time.' },
  gone: {
    anyOf: [
      { type: 'null' },
      object({ seconds: count('Since the answering node learned of it.'), why: text('Why it was given up.') }),
    ],
    description: 'Null while it lives.',
  },
  link: {
    anyOf: [{ type: 'null' }, object({ ...link, digest: text('The view that it announced last.') })],
    description: 'As seen from the node that answered; null for itself.',
  },
});

const channelReport = object({
  channel: CHANNEL,
  subscribers: {
    type: 'object',
    additionalProperties: { type: ['integer', 'null'] },
    description:
      'Subscribers by node, once for each of their subscriptions, those to patterns included; null where that node did not answer in time.',
  },
  patterns: {
    type: 'array',
    items: { type: 'string' },
    description: 'Patterns with a subscriber somewhere that the channel matches.',
  },
  owners: {
    type: 'array',
    items: { type: 'string' },
    description: 'The nodes that keep its directory, in the order in which they are asked.',
  },
  route: {
    type: 'array',
    items: object({ nodeId: text('A node.'), why: text('Why a publish would be sent to it now.') }),
  },
  history: {
    anyOf: [
      { type: 'null' },
      object({
        position: { type: ['string', 'null'], description: 'Of its last message; null where there was none yet.' },
        bytes: count('Bytes of the messages kept, about.'),
        keepers: {
          type: 'array',
          items: object({ nodeId: text('A node.'), messages: countOrNull('That it keeps; null: no answer.') }),
          description: 'The nodes that keep it; the first gives the positions.',
        },
      }),
    ],
    description: 'Null for a channel without history.',
  },
  presence: { type: 'boolean', description: 'Whether it is told who is on it.' },
  lookup: {
    anyOf: [{ type: 'null' }, object({ answeredBy: { type: ['string', 'null'] } })],
    description:
      'Null where the answering node owns the channel or holds a lease. Else it asked, and the route is what that owner said; null when none answered.',
  },
});

const next: Schema = { type: ['string', 'null'], description: '`after` of the next page; null on the last one.' };
const matching = (what: string): Schema => ({
  type: 'object',
  additionalProperties: { type: ['integer', 'null'] },
  description: `How many ${what} on all pages, by node; null where it did not answer in time.`,
});

const channelList = object({
  channels: {
    type: 'array',
    items: object({
      channel: CHANNEL,
      subscribers: count('Subscribers in the whole mesh, those to patterns not included.'),
      nodes: count('On so many nodes.'),
    }),
  },
  next,
  matching: matching('channels with subscribers there are'),
});

const connectionList = object({
  connections: {
    type: 'array',
    items: object({
      id: text('Client id.'),
      node: text('Where it is connected.'),
      user: text('Whose it is; empty while nobody has said.'),
      protocol: text('websocket or socket.'),
      address: text('ip:port'),
      seconds: count('How long it has been connected.'),
      waitingBytes: count('Bytes that were sent to it and that it has not taken yet.'),
      subscriptions: count('Channels and patterns.'),
      channels: { type: 'array', items: { type: 'string' }, description: 'The first of them.' },
    }),
  },
  next,
  matching: matching('connections there are'),
});

/** By method. */
export const REPORTS: Readonly<Record<string, Schema>> = {
  nodes: { type: 'array', items: node },
  channel: channelReport,
  'mesh.trace': object({
    s: count('Subscribers that got it.'),
    f: count('Subscribers that could not get it.'),
    way: {
      type: 'array',
      items: object({
        ms: { type: 'number', description: 'Since the publish began.' },
        what: { enum: ['asked', 'answered', 'sent', 'delivered', 'silent'] },
        node: { type: ['string', 'null'], description: 'Null: an owner of the channel.' },
        success: count('Of `delivered`.'),
        fail: count('Of `delivered`.'),
      }),
    },
  }),
  links: {
    type: 'array',
    items: object({
      from: text('The node that says so.'),
      to: text('The other node.'),
      state: { enum: ['open', 'closed'] },
      through: { type: ['string', 'null'], description: 'The node that passes everything on between the two.' },
      ...link,
    }),
  },
  traffic: {
    type: 'array',
    items: object({
      channel: CHANNEL,
      publishes: { type: 'number', description: 'Per second, on all nodes.' },
      deliveries: { type: 'number', description: 'Per second, on all nodes.' },
    }),
  },
  scripts: {
    type: 'array',
    items: object({
      node: text('Where it runs.'),
      server: count('Place of its server in the configuration.'),
      protocol: text('websocket or socket.'),
      entry: text('Its entry file, with the folder.'),
      version: text('The same on every node that runs the same files.'),
      seconds: count('Since that version was loaded.'),
      reloads: count('Times that a newer version took over.'),
      refused: { type: ['string', 'null'], description: 'Why the files as they are now do not load.' },
      callbacks: count('Callbacks started.'),
      errors: count('Those that ended with an error.'),
      waiting: count('Those that wait for something now.'),
      connections: count('Connections that it knows.'),
      timers: count('Timers that are set.'),
      memoryBytes: count('What its VM holds.'),
      memoryLimitBytes: count('What it may hold (lua.memoryLimitMb).'),
      latest: {
        type: 'array',
        items: object({
          at: { type: 'string', format: 'date-time' },
          callback: text('Where.'),
          error: text('Message and traceback.'),
          times: count('How often.'),
        }),
        description: 'The last errors, the latest first.',
      },
    }),
  },
  queues: {
    type: 'array',
    items: object({
      node: text('Whose queue it is.'),
      topic: text('The topic.'),
      waiting: count('Values that wait for a consumer.'),
      seconds: { type: 'number', description: 'How long the oldest of them has waited.' },
      unacknowledged: count('Values that consumers have and did not acknowledge.'),
      consumers: count('Connections that take from it.'),
    }),
  },
  events: {
    type: 'array',
    items: object({
      at: { type: 'string', format: 'date-time', description: 'By the clock of the first node that saw it.' },
      event: text('Its name (docs/operations.md "Events").'),
      level: { enum: ['info', 'warn', 'error'] },
      text: text('In words, as in the log.'),
      times: count('So often in a row.'),
      nodes: { type: 'array', items: { type: 'string' }, description: 'Who saw it.' },
      fields: { type: 'object', description: 'Who and why, as in the log.' },
    }),
  },
  channels: channelList,
  connections: connectionList,
  'connections.close': object({
    closed: count('Connections that were closed.'),
    unconfirmed: { type: 'array', items: { type: 'string' }, description: 'Nodes that did not answer in time.' },
  }),
};
