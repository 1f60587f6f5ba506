/** The methods that list and delete resumable streams. Their own protocol reads and writes them. */
import * as z from 'zod';
import { count, flag, method, nextCursor, text, texts } from './declaration.js';
import { channelFilter, channelName, pageByName } from './params.js';

export const STREAM_METHODS = {
  'streams.list': method({
    summary: 'Lists the [resumable streams](../compatibility/durable-streams.md) that any node stores.',
    roles: ['read'],
    allowsScripts: true,
    channels: ({ prefix }) => [`${prefix}*`],
    kind: 'read',
    audit: false,
    params: z.strictObject({
      prefix: channelFilter('Matches names that begin with this text, such as `acme/`.'),
      ...pageByName,
    }),
    result: z.object({
      streams: z
        .array(z.object({ stream: text('The name of the stream.'), bytes: count('Approximate size of one replica.') }))
        .describe('Sorted by name. A page can be short or empty although more pages follow.'),
      nextCursor,
      warnings: texts('Why the list may be incomplete. The warning about a missing node begins with its name.'),
    }),
    example: {
      params: { prefix: 'acme/' },
      result: { streams: [{ stream: 'acme/answers/1', bytes: 2048 }], nextCursor: null, warnings: [] },
    },
  }),
  'streams.delete': method({
    summary: 'Deletes a resumable stream, as a `DELETE` request to its listener does.',
    roles: ['write'],
    allowsScripts: true,
    channels: ({ stream }) => [stream],
    kind: 'write',
    effect: 'change',
    audit: { target: ['stream'], result: ['deleted'] },
    params: z.strictObject({ stream: channelName.describe('The name of the stream.') }),
    result: z.object({ deleted: flag('False if the stream did not exist.') }),
    errors: { not_ready: 'The deletion was not confirmed, and may still take effect.' },
    example: { params: { stream: 'acme/answers/1' }, result: { deleted: true } },
  }),
};
