/** The JSON schemas of the API's requests and answers, for the OpenAPI document. openapi.ts puts them under their paths. */

import { CONNECTION_CALLS } from '../backplane.js';
import { LARGEST_PAGE, PAGE } from '../list-query.js';
import { MAX_AT_ONCE } from '../operations.js';
import { CHANNEL, count, object, type Schema, text } from './json-schema.js';
import { REPORTS } from './report-schemas.js';

const clientId: Schema = {
  anyOf: [
    { type: 'string', pattern: '^[0-9]{1,20}$' },
    { type: 'integer', minimum: 0 },
  ],
  description: 'A client id. Numbers beyond 2^53 keep all their digits.',
};
const payload = {
  d: text('The data: text, or base64 where `t` is "binary".'),
  t: {
    enum: ['text', 'binary', '', null],
    default: 'text',
    description: 'How subscribers receive it; "" and null are text.',
  },
};
const wait: Schema = {
  type: ['boolean', 'null'],
  default: true,
  description: 'false: answer as soon as the message is accepted, with zeros for the counts and "a":false.',
};

const key: Schema = {
  type: ['string', 'null'],
  description: 'Idempotency key of 1 to 255 bytes. A repeated publish with the same key is not delivered again.',
};

const closeCode: Schema = {
  type: ['integer', 'null'],
  default: 1000,
  description: 'WebSocket close code: 1000, 1001, 1003, 1008 to 1013, or 3000 to 4999.',
};

/** Whom a list of connections, or closing them, is about. */
const only = (description: string): Schema => ({ type: ['string', 'null'], description });
const filter = {
  c: { anyOf: [clientId, { type: 'null' }], description: 'Only the one with that client id.' },
  node: only('Only on that node.'),
  user: only('Only those of that user (`conn:set_user` in Lua, or a login).'),
  channel: only('Only those that get what is published there, by the channel or by a pattern.'),
  address: only('Only from addresses that match; `*` stands for any run of characters, as in 10.0.*'),
};
const page = {
  after: text('`next` of the page before.'),
  limit: { type: 'integer', minimum: 1, maximum: LARGEST_PAGE, default: PAGE, description: 'Items of a page.' },
};

/** What stands in the query of a GET, all of it optional. */
export const QUERIES: Readonly<Record<string, Readonly<Record<string, Schema>>>> = {
  channels: {
    prefix: text('What the names begin with.'),
    match: text('A pattern that they match, as in *1001*'),
    ...page,
  },
  connections: { ...filter, ...page },
  nodes: { gone: { type: 'boolean', default: false, description: 'With members that ended within the last hour.' } },
  history: {
    limit: { type: 'integer', description: 'Messages at most, 100 unless it says otherwise, up to 10,000.' },
    since: text(
      'A position: what came after it. "0" is the beginning of the channel, "-20" where it was 20 messages ago.',
    ),
    reverse: { type: 'boolean', description: 'Newest first.' },
  },
  presence: { limit: { type: 'integer', description: 'Members at most, up to 10,000; 0: the counts alone.' } },
  traffic: { limit: page.limit },
  events: { limit: page.limit },
};

export const PUBLISH_REQUEST: Schema = {
  ...object(
    {
      channel: CHANNEL,
      data: { description: 'A string is delivered as its text. Any other JSON value is delivered exactly as written.' },
      idempotencyKey: key,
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
  'mesh.publish': object({ c: CHANNEL, ...payload, a: wait, k: key }, ['c', 'd']),
  'mesh.broadcast': object(
    { c: { type: 'array', items: CHANNEL, minItems: 1, maxItems: MAX_AT_ONCE }, ...payload, a: wait },
    ['c', 'd'],
  ),
  'mesh.send': object({ c: clientId, ...payload }, ['c', 'd']),
  'conn.call': object(
    {
      c: clientId,
      f: { enum: [...CONNECTION_CALLS], description: 'The function of the connection.' },
      a: {
        type: 'array',
        items: {},
        description: 'Its arguments: [key, value], [object], [channel, …], [channel, …], [code, reason].',
      },
    },
    ['c', 'f'],
  ),
  'mesh.trace': object({ c: CHANNEL, d: only('The message; left out: one that says what it is.') }, ['c']),
  'connections.close': object(
    { ...filter, code: closeCode, reason: { type: ['string', 'null'], description: 'At most 123 bytes.' } },
    [],
  ),
};

export const EXAMPLES: Readonly<Record<string, unknown>> = {
  'mesh.publish': { c: 'user:1001', d: 'Hello,World!' },
  'mesh.broadcast': { c: ['user:1001', 'user:1002'], d: 'Hello,World!' },
  'mesh.send': { c: '6442450944000000001', d: 'Hello,World!' },
  'conn.call': { c: '6442450944000000001', f: 'set_context_value', a: ['uid', 1001] },
  'mesh.trace': { c: 'user:1001' },
  'connections.close': { user: '1001', code: 4001, reason: 'logged out' },
};

const counts = object(
  {
    s: count('Subscribers that got it. Exact when `u` is absent, else a lower bound.'),
    f: count('Subscribers that could not get it.'),
    u: { type: 'array', items: { type: 'string' }, description: 'Nodes that did not confirm in time.' },
    o: count('On a channel with history: the offset of the message.'),
    ep: text('On a channel with history: the epoch of its position.'),
    a: {
      type: 'boolean',
      enum: [false],
      description: 'There when the request said "a":false: the counts were not awaited.',
    },
  },
  ['s', 'f'],
);
const success = object({ s: { type: 'boolean', enum: [true] } });

const position = text('A position, for `since`. Hand it back as it is.');
const kept = object(
  {
    position: text('The newest position of the channel.'),
    recovered: { type: 'boolean', description: 'false: not everything since the position is there; no message comes.' },
    reason: text('Why: unknown_epoch, future, too_old, rules_differ.'),
    messages: {
      type: 'array',
      items: object({ t: { enum: ['text', 'binary'] }, d: text('The data; base64 where `t` is "binary".'), position }),
    },
  },
  ['position', 'recovered', 'messages'],
);

const there = object({
  position: text('What is told of the channel’s presence after it has changed since.'),
  clients: count('Clients on the channel.'),
  users: count('Different users among them; all without one count as one.'),
  complete: { type: 'boolean', description: '`members` are all of them.' },
  members: {
    type: 'array',
    items: object({ client: text('Client id.'), user: text('As whom; empty: nobody in particular.'), info: {} }),
  },
});

export const RESULTS: Readonly<Record<string, Schema>> = {
  'mesh.publish': counts,
  'mesh.broadcast': counts,
  'mesh.send': success,
  'conn.call': success,
  history: kept,
  presence: there,
  ...REPORTS,
  version: object(
    {
      version: text('Version of lumesh.'),
      node: text('Name of the node; with --workers, of the machine.'),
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
  reasons: { type: 'array', items: { type: 'string' }, description: 'Why it is not ready.' },
});

export const ERROR_ENVELOPE = object({
  E: object(
    {
      c: { type: 'integer', description: 'Number of the error table.' },
      m: text('What was wrong.'),
      retryAfter: { type: 'number', description: 'Seconds after which a retry may succeed, where waiting helps.' },
    },
    ['c', 'm'],
  ),
});

export function resultEnvelope(result: Schema): Schema {
  return object({ E: { type: 'null' }, r: result });
}
