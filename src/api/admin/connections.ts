/** The admin methods that list and close client connections. */
import * as z from 'zod';
import { validateCloseCode, validateCloseReason } from '../close-arguments.js';
import { type AdminMethod, count, countByNode, type Infer, nextPage, text, texts } from './declaration.js';
import { channelFilter, clientIdFilter, expected, limit, patternFilter, textFilter, validatedBy } from './params.js';

/** The WebSocket close code for a normal closure. */
const NORMAL_CLOSURE = 1000;

/** Selects the connections that match every non-empty field. */
const filter = {
  c: clientIdFilter('Matches the connection with this client ID. Numbers above 2^53 are read without rounding.'),
  node: textFilter('Matches connections on this node.'),
  user: textFilter('Matches connections of this user, as set by `conn:set_user` in Lua or by authentication.'),
  channel: channelFilter('Matches connections subscribed to this channel, directly or through a pattern.'),
  address: patternFilter('Matches client addresses. `*` matches any characters, as in `10.0.*`.'),
};

const connection = z.object({
  id: text('The client ID.'),
  node: text('The node that holds the connection.'),
  user: text('The user ID, or empty if none has been set.'),
  protocol: text('`socket` for a TCP listener, and `websocket` for all others.'),
  transport: text('websocket, tcp, sse or http_stream. Nodes of releases before 0.5.0 omit it.').optional(),
  adapter: text(
    'centrifuge or pusher. Null if a script defines the protocol, and for plain server-sent events.',
  ).nullish(),
  address: text('ip:port'),
  seconds: count('Age of the connection.'),
  waitingBytes: count('Size of the send buffer.'),
  subscriptions: count('Number of subscribed channels and patterns.'),
  channels: texts('The first few subscribed channels and patterns.'),
});
export type ConnectionReport = Infer<typeof connection>;

const list = z.object({
  connections: z.array(connection).describe('Sorted by client ID.'),
  next: nextPage,
  matching: countByNode('Number of matching connections per node, across all pages.'),
});
export type ConnectionList = Infer<typeof list>;

const closed = z.object({
  closed: count('Number of closed connections.'),
  unconfirmed: texts('Nodes that did not respond in time. They may still have closed connections.'),
});
export type ConnectionsClosed = Infer<typeof closed>;

export const CONNECTION_METHODS = {
  connections: {
    summary: 'List client connections, with pagination.',
    route: 'GET /v1/connections',
    role: 'read',
    params: z.object({ ...filter, after: clientIdFilter('The `next` value of the previous page.'), limit }),
    result: list,
  },
  'connections.close': {
    summary: 'Close connections by client ID, user, channel or address.',
    route: 'POST /v1/connections/close',
    role: 'write',
    // Ignoring a misspelled filter would close too many connections, and so would a filter by node alone.
    params: z
      .strictObject({
        ...filter,
        code: z
          .int(expected('a close code'))
          .check(validatedBy(validateCloseCode))
          .default(NORMAL_CLOSURE)
          .describe('WebSocket close code: 1000, 1001, 1003, 1008 to 1013, or 3000 to 4999.'),
        reason: z
          .string(expected('text'))
          .check(validatedBy(validateCloseReason))
          .default('')
          .describe('At most 123 bytes.'),
      })
      .refine(
        ({ c, user, channel, address }) => c + user + channel + address !== '',
        'a filter is required: c, user, channel or address',
      ),
    result: closed,
    example: { user: '1001', code: 4001, reason: 'please reload' },
  },
} satisfies Record<string, AdminMethod>;
