/** The admin methods that revoke a user's tokens. */
import * as z from 'zod';
import { MAX_REVOCATION_SECONDS } from '../../config/clients-schema.js';
import { type AdminMethod, count, flag, type Infer, nextPage, text, texts, time } from './declaration.js';
import { expected, limit, shortText, textFilter } from './params.js';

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
export type TokensRevoked = Infer<typeof revoked>;

const restored = z.object({ restored: flag('False if the user had no revocation.'), ...incomplete });
export type TokensRestored = Infer<typeof restored>;

const list = z.object({ revocations: z.array(revocation).describe('Sorted by user ID.'), next: nextPage });
export type RevocationPage = Infer<typeof list>;

export const TOKEN_METHODS = {
  'tokens.revoke': {
    summary: "Close a user's connections and refuse the tokens that the user has now.",
    route: 'POST /v1/tokens/revoke',
    role: 'write',
    params: z.strictObject({
      user,
      ttlSeconds: z
        .int(expected(`an integer from 1 to ${MAX_REVOCATION_SECONDS}`))
        .min(1)
        .max(MAX_REVOCATION_SECONDS)
        .optional()
        .describe('How long the revocation lasts. The default is `clients.revocations.ttlSeconds`.'),
    }),
    result: revoked,
    example: { user: '1001' },
  },
  'tokens.restore': {
    summary: "Undo the revocation of a user's tokens.",
    route: 'POST /v1/tokens/restore',
    role: 'write',
    params: z.strictObject({ user }),
    result: restored,
    example: { user: '1001' },
  },
  'tokens.revocations': {
    summary: 'List the revocations that are in effect, with pagination.',
    route: 'GET /v1/tokens/revocations',
    role: 'read',
    params: z.object({
      user: textFilter('Matches the revocation of this user.'),
      after: textFilter('The `next` value of the previous page.'),
      limit,
    }),
    result: list,
  },
} satisfies Record<string, AdminMethod>;
