/** The JSON schema of the storage report, for the OpenAPI document. */
import { count, countOrNull, object, type Schema, text } from './json-schema.js';

const STATES = ['waiting', 'degraded', 'transferring', 'settled'];

const names = (description: string): Schema => ({ type: 'array', items: { type: 'string' }, description });
const disk = { nodeId: text('The node name.'), diskId: text("The random ID of the node's data directory.") };

const obstacle = object({
  reason: text('A short code, such as bootstrap, cold_start or majority.'),
  nodes: names('The nodes that the reason refers to.'),
  text: text('The cause and the remedy.'),
});

const storage = object({
  state: { enum: STATES },
  diskId: disk.diskId,
  clusterId: { type: ['string', 'null'], description: 'Null until the node has accepted a roster.' },
  obstacle: { anyOf: [{ type: 'null' }, obstacle], description: 'Why all durable channels wait, or null.' },
  term: count('The number of the newest roster that the node has accepted, or 0.'),
  members: {
    type: 'array',
    items: object({ ...disk, zone: text('The zone of the node.') }),
    description: 'The members of that roster.',
  },
  missing: { type: 'array', items: object(disk), description: 'Absent nodes that may hold acknowledged messages.' },
  full: names('Nodes whose disk or historyBytes is full.'),
  wasDamaged: { type: 'boolean', description: 'True if the node found a damaged store at startup.' },
  channels: count('Durable channels with a replica on the node.'),
  entries: count('Messages in those replicas.'),
  bytes: count('Memory used by those replicas.'),
  waitingChannels: count('Channels with a replica on the node that cannot be served.'),
  diskBytes: count('Size of the store on disk.'),
  freeBytes: countOrNull('Free space on the disk, or null if it is unknown.'),
  syncs: count('Disk syncs since the node started.'),
  syncSeconds: { type: 'number', description: 'Total duration of those syncs.' },
});

export const STORAGE_REPORTS: Schema = {
  type: 'array',
  items: object({
    node: text('The node name.'),
    self: { type: 'boolean', description: 'True for the responding node.' },
    state: {
      enum: [...STATES, 'disabled', 'unsupported', 'unknown'],
      description:
        '`disabled`: the node has no data directory. `unsupported`: it runs an older release. `unknown`: it did not respond in time.',
    },
    storage: { anyOf: [{ type: 'null' }, storage], description: 'Null in those three states.' },
  }),
};
