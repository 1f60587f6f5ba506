/** The admin method that lists refused tokens, connections, subscribes and publishes. */
import * as z from 'zod';
import { REFUSAL_REASONS } from '../../core/client-refusal.js';
import { type AdminMethod, count, type Infer, text, time, unconfirmed } from './declaration.js';
import { channelFilter, limit, textFilter } from './params.js';

const kind = {
  action: z.enum(['token', 'connect', 'subscribe', 'publish']).describe('The kind of request that was refused.'),
  reason: text(`One of ${REFUSAL_REASONS.join(', ')}. A later release may add reasons.`),
};

const total = z.object({ ...kind, count: count('Number of refusals since each node started.') });
export type RefusalTotal = Infer<typeof total>;

const refusal = z.object({
  at: time('Time of the latest occurrence.'),
  node: text('The node that refused.'),
  ...kind,
  client: text('The client ID, or empty if the request did not become a connection.'),
  user: text('The user ID, or empty if it is unknown. A token with an invalid signature has no user.'),
  address: text('The IP address, with the port if it is known.'),
  channel: text('The channel, or empty.'),
  text: text('An explanation.'),
  times: count('Number of occurrences for this user, or address, and channel.'),
});
export type RefusalReport = Infer<typeof refusal>;

const list = z.object({
  totals: z.array(total).describe('Counts for the whole cluster. The filters do not apply to them.'),
  refusals: z.array(refusal).describe('Newest first.'),
  unconfirmed,
});
export type RefusalList = Infer<typeof list>;

export const REFUSAL_METHODS = {
  refusals: {
    summary: 'List the tokens, connections, subscribes and publishes of clients that were recently refused.',
    route: 'GET /v1/refusals',
    role: 'read',
    params: z.object({
      user: textFilter('Matches the refusals of this user.'),
      channel: channelFilter('Matches the refusals on this channel.'),
      limit,
    }),
    result: list,
  },
} satisfies Record<string, AdminMethod>;
