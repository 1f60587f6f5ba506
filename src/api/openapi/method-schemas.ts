/** JSON schemas of the API's requests and responses, for the OpenAPI document. */

import { CONNECTION_CALLS } from '../backplane.js';
import { DEFAULT_PAGE_SIZE, MAX_PAGE_SIZE } from '../list-query.js';
import { MAX_NAMES_PER_CALL } from '../operations.js';
import { CHANNEL, count, object, type Schema, text } from './json-schema.js';
import { REPORTS } from './report-schemas.js';
import { STORAGE_REPORTS } from './storage-schemas.js';

const clientId: Schema = {
  anyOf: [
    { type: 'string', pattern: '^[0-9]{1,20}$' },
    { type: 'integer', minimum: 0 },
  ],
  description: 'A client ID. Numbers above 2^53 are read without rounding.',
};
const payload = {
  d: text('The payload: text, or base64 if `t` is "binary".'),
  t: {
    enum: ['text', 'binary', '', null],
    default: 'text',
    description: 'The message type. An empty string or null means text.',
  },
};
const wait: Schema = {
  type: ['boolean', 'null'],
  default: true,
  description: 'If false, responds as soon as the message is accepted, with zero counts and "a":false.',
};

const key: Schema = {
  type: ['string', 'null'],
  description:
    'Idempotency key of 1 to 255 bytes, valid on any channel. A repeated publish with the same key is not delivered again.',
};

const exclude: Schema = {
  type: ['string', 'null'],
  description: 'Client ID of a connection, on any node, that does not receive the message and is not counted.',
};

const closeCode: Schema = {
  type: ['integer', 'null'],
  default: 1000,
  description: 'WebSocket close code: 1000, 1001, 1003, 1008 to 1013, or 3000 to 4999.',
};

/** Builds the schema of an optional string, such as a connection filter. */
const only = (description: string): Schema => ({ type: ['string', 'null'], description });
const filter = {
  c: { anyOf: [clientId, { type: 'null' }], description: 'Matches the connection with this client ID.' },
  node: only('Matches connections on this node.'),
  user: only('Matches connections of this user, as set by `conn:set_user` in Lua or by authentication.'),
  channel: only('Matches connections subscribed to this channel, directly or through a pattern.'),
  address: only('Matches client addresses. `*` matches any characters, as in `10.0.*`.'),
};
const page = {
  after: text('The `next` value of the previous page.'),
  limit: {
    type: 'integer',
    minimum: 1,
    maximum: MAX_PAGE_SIZE,
    default: DEFAULT_PAGE_SIZE,
    description: 'Maximum number of items per page.',
  },
};

/** The query parameters of each GET method. All are optional. */
export const QUERIES: Readonly<Record<string, Readonly<Record<string, Schema>>>> = {
  channels: {
    prefix: text('Channel name prefix.'),
    match: text('A channel pattern, such as `*1001*`.'),
    ...page,
  },
  connections: { ...filter, ...page },
  nodes: {
    gone: { type: 'boolean', default: false, description: 'Includes nodes that died or left within the last hour.' },
  },
  history: {
    limit: { type: 'integer', description: 'Maximum number of messages. The default is 100 and the limit is 10,000.' },
    since: text(
      'Returns messages after this position. "0" is the start of the channel, and "-20" is 20 messages before the end.',
    ),
    reverse: { type: 'boolean', description: 'Newest first.' },
  },
  presence: {
    limit: { type: 'integer', description: 'Maximum number of members, up to 10,000. 0 returns only the counts.' },
  },
  traffic: { limit: page.limit },
  events: { limit: page.limit },
};

export const PUBLISH_REQUEST: Schema = {
  ...object(
    {
      channel: CHANNEL,
      data: { description: 'A string is delivered as its text. Any other JSON value is delivered exactly as written.' },
      idempotencyKey: key,
      exclude,
    },
    ['channel', 'data'],
  ),
  additionalProperties: false,
};

export const PUBLISH_RESPONSE: Schema = object({
  delivered: count(
    'Number of subscribers that the message was sent to. It is a lower bound if `unconfirmed` is not empty.',
  ),
  failed: count('Number of subscribers that the message could not be sent to.'),
  unconfirmed: { type: 'array', items: { type: 'string' }, description: 'Nodes that did not confirm in time.' },
  position: {
    type: ['string', 'null'],
    description: 'Position of the message, or null if the channel has no history.',
  },
});

export const REQUESTS: Readonly<Record<string, Schema>> = {
  'mesh.publish': object({ c: CHANNEL, ...payload, a: wait, k: key, exclude }, ['c', 'd']),
  'mesh.broadcast': object(
    {
      c: { type: 'array', items: CHANNEL, minItems: 1, maxItems: MAX_NAMES_PER_CALL },
      ...payload,
      a: wait,
      k: key,
      exclude,
    },
    ['c', 'd'],
  ),
  'mesh.send': object({ c: clientId, ...payload }, ['c', 'd']),
  'conn.call': object(
    {
      c: clientId,
      f: { enum: [...CONNECTION_CALLS], description: 'The connection method to call.' },
      a: {
        type: 'array',
        items: {},
        description:
          'The arguments, depending on the method: [key, value], [object], [channel, …], [channel, …], [code, reason].',
      },
    },
    ['c', 'f'],
  ),
  'mesh.trace': object(
    { c: CHANNEL, d: only('The payload. Defaults to a message that identifies itself as a trace.') },
    ['c'],
  ),
  'connections.close': object(
    { ...filter, code: closeCode, reason: { type: ['string', 'null'], description: 'At most 123 bytes.' } },
    [],
  ),
  'storage.forget': object({ node: { ...text('The name of the node.'), minLength: 1, maxLength: 1024 } }),
};

export const EXAMPLES: Readonly<Record<string, unknown>> = {
  'mesh.publish': { c: 'user:1001', d: 'Hello,World!' },
  'mesh.broadcast': { c: ['user:1001', 'user:1002'], d: 'Hello,World!' },
  'mesh.send': { c: '6442450944000000001', d: 'Hello,World!' },
  'conn.call': { c: '6442450944000000001', f: 'set_context_value', a: ['uid', 1001] },
  'mesh.trace': { c: 'user:1001' },
  'connections.close': { user: '1001', code: 4001, reason: 'logged out' },
  'storage.forget': { node: 'node-3' },
};

const counts = object(
  {
    s: count('Number of subscribers that the message was sent to. It is a lower bound if `u` is present.'),
    f: count('Number of subscribers that the message could not be sent to.'),
    u: { type: 'array', items: { type: 'string' }, description: 'Nodes that did not confirm in time.' },
    o: count('The offset of the message, if the channel has history.'),
    ep: text('The epoch of the message, if the channel has history.'),
    a: {
      type: 'boolean',
      enum: [false],
      description: 'Present if the request set "a":false, in which case the counts are zero.',
    },
  },
  ['s', 'f'],
);
const success = object({ s: { type: 'boolean', enum: [true] } });

const position = text('An opaque position that can be passed as `since`.');
const historyResult = object(
  {
    position: text('The latest position of the channel.'),
    recovered: {
      type: 'boolean',
      description: 'False if some messages after the position are unavailable. No messages are returned in that case.',
    },
    reason: text('Why recovery failed: unknown_epoch, future, too_old or rules_differ.'),
    messages: {
      type: 'array',
      items: object({
        t: { enum: ['text', 'binary'] },
        d: text('The payload, in base64 if `t` is "binary".'),
        position,
      }),
    },
  },
  ['position', 'recovered', 'messages'],
);

const presenceResult = object({
  position: text('The position of this snapshot. Presence events after it are later changes.'),
  clients: count('Number of clients on the channel.'),
  users: count('Number of distinct users. All anonymous clients count as one.'),
  complete: { type: 'boolean', description: 'True if `members` lists every member.' },
  members: {
    type: 'array',
    items: object({
      client: text('The client ID.'),
      user: text('The user ID, or empty for an anonymous client.'),
      info: {},
    }),
  },
});

export const RESULTS: Readonly<Record<string, Schema>> = {
  'mesh.publish': counts,
  'mesh.broadcast': counts,
  'mesh.send': success,
  'conn.call': success,
  history: historyResult,
  presence: presenceResult,
  ...REPORTS,
  storage: STORAGE_REPORTS,
  'storage.forget': success,
  version: object(
    {
      version: text('The lumesh version.'),
      node: text('The node name, or the machine name with --workers.'),
      nodes: {
        type: 'array',
        items: text('Name of a node that shares the port.'),
        description: 'With --workers only.',
      },
    },
    ['version', 'node'],
  ),
};

export const READINESS = object({
  ready: { type: 'boolean' },
  reasons: { type: 'array', items: { type: 'string' }, description: 'The reasons why the node is not ready.' },
});

export const ERROR_ENVELOPE = object({
  E: object(
    {
      c: { type: 'integer', description: 'The error code.' },
      m: text('The error message.'),
      retryAfter: {
        type: 'number',
        description: 'Seconds to wait before retrying. Present only if a retry can succeed.',
      },
    },
    ['c', 'm'],
  ),
});

export function resultEnvelope(result: Schema): Schema {
  return object({ E: { type: 'null' }, r: result });
}
