/** The admin method that lists recent cluster events. */
import * as z from 'zod';
import { type AdminMethod, count, type Infer, text, texts, time } from './declaration.js';
import { limit } from './params.js';

const event = z.object({
  at: time('Time of the event, from the first node that reported it.'),
  event: text('The event name. Nodes of a later release may report other names.'),
  level: z.enum(['info', 'warn', 'error']),
  text: text('The log message.'),
  times: count('Number of consecutive occurrences.'),
  nodes: texts('The nodes that reported the event.'),
  fields: z.record(z.string(), z.unknown()).describe('The log fields, such as `member` and `reason`.'),
});
export type EventReport = Infer<typeof event>;

export const EVENT_METHODS = {
  events: {
    summary: 'List recent cluster events, newest first.',
    route: 'GET /v1/events',
    role: 'read',
    params: z.object({ limit }),
    result: z.array(event),
  },
} satisfies Record<string, AdminMethod>;
