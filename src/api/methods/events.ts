/** The method that lists recent cluster events. */
import * as z from 'zod';
import { count, EXAMPLE_TIME, method, nextCursor, text, texts, time } from './declaration.js';
import { pageByIndex } from './params.js';

const event = z
  .object({
    at: time('Time of the event, from the first node that reported it.'),
    event: text('The event name. Nodes of a later release may report other names.'),
    level: z.enum(['info', 'warn', 'error']).describe('The log level.'),
    text: text('The log message.'),
    occurrences: count('Number of consecutive occurrences.'),
    nodes: texts('The nodes that reported the event.'),
    fields: z.record(z.string(), z.unknown()).describe('The log fields, such as `member` and `reason`.'),
  })
  .meta({ title: 'ClusterEvent' });

export const EVENT_METHODS = {
  'events.list': method({
    summary: 'Lists recent [events](metrics.md#events) from all nodes.',
    details: 'An event that several nodes observed appears once.',
    roles: ['read'],
    allowsScripts: false,
    kind: 'read',
    audit: false,
    params: z.strictObject(pageByIndex),
    result: z.object({ events: z.array(event).describe('Newest first.'), nextCursor }),
    example: {
      params: { limit: 1 },
      result: {
        events: [
          {
            at: EXAMPLE_TIME,
            event: 'dead',
            level: 'warn',
            text: 'node-3 was declared dead and removed from the cluster',
            occurrences: 1,
            nodes: ['node-1'],
            fields: { member: 'node-3' },
          },
        ],
        nextCursor: '1',
      },
    },
  }),
};
