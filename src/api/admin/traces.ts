/** The admin methods that trace one user, client or channel on all nodes. */
import * as z from 'zod';
import { type AdminMethod, count, type Infer, text, time, unconfirmed } from './declaration.js';
import { channelFilter, clientIdFilter, expected, integer, textFilter } from './params.js';

const DEFAULT_SECONDS = 300;
const MAX_SECONDS = 3600;

const target = z.strictObject({
  user: textFilter('Traces all connections of this user.'),
  client: clientIdFilter('Traces the connection with this client ID.'),
  channel: channelFilter('Traces this channel.'),
});
/** Exactly one field is not empty. */
export type TraceTarget = Infer<typeof target>;

const ID = expected('the id that trace.start returned');
const id = z
  .string(ID)
  .regex(/^[0-9a-f-]{36}$/, ID)
  .describe('The `id` that `trace.start` returned.');
const EXAMPLE_ID = '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d';
const CURSOR = expected('the next value of the previous response');

const event = z.object({
  at: time('Time of the event, on the clock of its node.'),
  node: text('The node on which the event occurred.'),
  event: z.enum([
    'existing',
    'connect',
    'subscribe',
    'unsubscribe',
    'refusal',
    'publish',
    'delivery',
    'drop',
    'disconnect',
  ]),
  client: text('The client ID, or empty.'),
  user: text('The user ID, or empty.'),
  channel: text('The channel or pattern, or empty.'),
  reason: text('A code for the cause of a refusal, missed delivery, drop or disconnect. Empty for other events.'),
  text: text('An explanation. It never contains message data.'),
});
export type TraceEvent = Infer<typeof event>;

const started = z.object({ id: text('Identifies the trace.'), seconds: count('Time until it ends.'), unconfirmed });
export type StartedTrace = Infer<typeof started>;

const result = z.object({
  events: z.array(event).describe('Oldest first.'),
  omitted: count('Number of events since the previous read that were dropped because there were too many.'),
  next: text('The `after` value for the next read, or null if the trace has ended and has no more events.').nullable(),
  seconds: count('Time until the trace ends.'),
  unconfirmed,
});
export type TraceResult = Infer<typeof result>;

/** A trace follows what individual users do, so reading one needs the same role as starting one. */
export const TRACE_METHODS = {
  'trace.start': {
    summary: 'Start tracing one user, client or channel on all nodes.',
    route: 'POST /v1/trace/start',
    role: 'write',
    params: target
      .extend({ seconds: integer(1, MAX_SECONDS).default(DEFAULT_SECONDS).describe('Time until the trace ends.') })
      .refine(
        ({ user, client, channel }) => [user, client, channel].filter((value) => value !== '').length === 1,
        'exactly one of user, client and channel is required',
      ),
    result: started,
    example: { user: '1001', seconds: 60 },
  },
  'trace.read': {
    summary: 'Read the events of a trace.',
    route: 'POST /v1/trace/read',
    role: 'write',
    params: z.strictObject({
      id,
      after: z
        .string(CURSOR)
        .regex(/^([0-9a-f]{8}:[0-9]{1,15};){0,2000}$/, CURSOR)
        .default('')
        .describe('The `next` value of the previous response.'),
    }),
    result,
    example: { id: EXAMPLE_ID },
  },
  'trace.stop': {
    summary: 'End a trace early.',
    route: 'POST /v1/trace/stop',
    role: 'write',
    params: z.strictObject({ id }),
    result: z.object({ unconfirmed }),
    example: { id: EXAMPLE_ID },
  },
} satisfies Record<string, AdminMethod>;
