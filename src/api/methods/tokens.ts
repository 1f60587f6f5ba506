/** The methods that revoke a user's tokens. */
import * as z from 'zod';
import { MAX_REVOCATION_SECONDS } from '../../config/clients-schema.js';
import { count, EXAMPLE_TIME, flag, method, nextCursor, text, texts, time } from './declaration.js';
import { expected, integer, pageByName, shortText, textFilter } from './params.js';

const user = shortText
  .min(1, expected('a user ID'))
  .refine((id) => id.isWellFormed(), expected('valid Unicode text'))
  .describe('The user ID, as in the `sub` claim of the tokens.');

const revocation = z.object({
  user: text('The user ID.'),
  revokedAt: time('Tokens that were issued until this time, or that have no `iat` claim, are refused.'),
  expiresAt: time('The end of the revocation.'),
});

const incomplete = {
  unconfirmed: texts('Nodes that did not respond in time or could not save the change. They apply it when they can.'),
  unsupported: texts(
    'Nodes that run a release without revocations. They accept revoked tokens until they are upgraded.',
  ),
};

const revoked = revocation.extend({ closed: count('Number of closed connections.'), ...incomplete });

const restored = z.object({ restored: flag('False if the user had no revocation.'), ...incomplete });

const list = z.object({ revocations: z.array(revocation).describe('Sorted by user ID.'), nextCursor });

const changing = { roles: ['write', 'sessions'], kind: 'idempotent', effect: 'change' } as const;
const JOINING = 'The node is joining or leaving the cluster.';
const example = { user: '1001', revokedAt: EXAMPLE_TIME, expiresAt: '2026-03-01T10:30:00.250Z' };

export const TOKEN_METHODS = {
  'tokens.revoke': method({
    ...changing,
    summary:
      "Closes a user's connections, and refuses the user's tokens that were issued until now or have no `iat` claim.",
    details:
      'Repeating the call also revokes the tokens that were issued in between. It never shortens a revocation that is in effect. The revocation is in effect on every member, and saved on those with a data directory, only if `unconfirmed` and `unsupported` are empty. [Logging a user out](../authentication.md#logging-a-user-out) explains what a revocation covers.',
    params: z.strictObject({
      user,
      ttlSeconds: integer(1, MAX_REVOCATION_SECONDS)
        .optional()
        .describe('How long the revocation lasts. The default is `clients.revocations.ttlSeconds`.'),
    }),
    result: revoked,
    errors: { not_ready: JOINING, overloaded: '`clients.revocations.maxUsers` is reached.' },
    example: {
      params: { user: '1001', ttlSeconds: 3600 },
      result: { ...example, closed: 3, unconfirmed: [], unsupported: [] },
    },
  }),
  'tokens.restore': method({
    ...changing,
    summary: "Undoes a user's revocation, so that the user's earlier tokens are accepted again.",
    details: 'If only a node in `unconfirmed` has a newer revocation, that revocation stays in effect.',
    params: z.strictObject({ user }),
    result: restored,
    errors: { not_ready: JOINING },
    example: { params: { user: '1001' }, result: { restored: true, unconfirmed: [], unsupported: [] } },
  }),
  'tokens.revocations': method({
    summary: 'Lists the revocations that are in effect on the responding node.',
    roles: ['read', 'sessions'],
    kind: 'read',
    params: z.strictObject({ user: textFilter('Matches the revocation of this user.'), ...pageByName }),
    result: list,
    example: { params: { user: '1001' }, result: { revocations: [example], nextCursor: null } },
  }),
};
