/** The methods of named consumers (docs/consumers.md). The gRPC API and the library validate with the same schemas. */
import * as z from 'zod';
import { MAX_ATTEMPTS } from '../../config/consumers-schema.js';
import { validateConsumerName, validateConsumerUser } from '../../core/history/consumers/protocol.js';
import { parsePosition } from '../../core/history/log/position.js';
import type { Position } from '../../core/message.js';
import { excerpt } from '../envelope.js';
import { type AdminMethod, count, flag, type Infer, nextPage, success, text, unconfirmed } from './declaration.js';
import { channelFilter, channelName, expected, integer, limit, shortText, validatedBy } from './params.js';

const MAX_BATCH = 1000;
const MAX_LEASE_SECONDS = 43_200;
const MAX_CURSOR_LENGTH = 2048;

/** Returns the position of a message, or null. Relative positions such as "-20" do not identify a message. */
export function parseMessagePosition(value: string): Position | null {
  const parsed = parsePosition(value);
  return parsed?.epoch ? parsed : null;
}

export const notAPosition = (value: unknown): string =>
  `expected the position of a message, such as "1k2f9x-3:57", not ${excerpt(value)}`;

const position = z.string({ error: ({ input }) => notAPosition(input) });
const seconds = (min: number, max: number) =>
  z
    .number(expected(`a number from ${min} to ${max}`))
    .min(min)
    .max(max);

const backendConsumer = {
  channel: channelName.describe('A durable channel.'),
  consumer: shortText.check(validatedBy(validateConsumerName)).describe('The name of the consumer.'),
};
const anyConsumer = {
  ...backendConsumer,
  user: shortText
    .check(validatedBy(validateConsumerUser))
    .default('')
    .describe("The user ID of a client's consumer. Omit it for a backend's consumer."),
};
const positions = z
  .array(position, expected(`a list of at most ${MAX_BATCH} positions`))
  .max(MAX_BATCH)
  .describe('The positions of pulled messages.');
const leaseSeconds = seconds(0.1, MAX_LEASE_SECONDS).default(30);

const pulled = z.object({
  messages: z.array(
    z.object({
      t: z.enum(['text', 'binary']),
      d: text('The payload. A binary payload is base64.'),
      position: text('The position of the message.'),
      attempts: count('Number of times that the message has been pulled, including this one.'),
    }),
  ),
  gap: flag('True if retention removed unacknowledged messages. It stays true until a later message is acknowledged.'),
});
const leases = success.extend({ leased: count('Number of the messages whose lease had not ended yet.') });

const list = z.object({
  consumers: z.array(
    z.object({
      channel: text('The channel.'),
      consumer: text('The name of the consumer.'),
      user: text("The user ID, or an empty string for a backend's consumer."),
      type: z.enum(['subscription', 'pull']),
      position: text('No message up to this position is left to acknowledge.'),
      lag: count('Number of retained messages that are not acknowledged.'),
      pending: count('Number of messages that workers have pulled and not acknowledged.'),
      idleSeconds: count('Approximate time since the last use.'),
    }),
  ),
  next: nextPage,
  unconfirmed,
});
export type ConsumerPage = Infer<typeof list>;

const example = { channel: 'jobs', consumer: 'workers' };
const batchExample = { ...example, positions: ['1k2f9x-3:57'] };

export const CONSUMER_METHODS = {
  'consumers.pull': {
    summary: 'Lease the next messages of a consumer to a worker. The first pull creates the consumer.',
    route: 'POST /v1/consumers/pull',
    role: 'write',
    isUnordered: true,
    params: z.strictObject({
      ...backendConsumer,
      max: integer(1, MAX_BATCH).default(1).describe('Maximum number of messages.'),
      waitSeconds: seconds(0, 300).default(0).describe('How long to wait if no message is available.'),
      leaseSeconds: leaseSeconds.describe('An unacknowledged message is delivered again after this time.'),
      start: z
        .enum(['oldest', 'new'], expected('"oldest" or "new"'))
        .optional()
        .describe('Where a new consumer starts. The default is the oldest retained message.'),
      maxAttempts: integer(0, MAX_ATTEMPTS)
        .optional()
        .describe('Overrides `consumers.maxAttempts` for this consumer, also in later pulls.'),
      deadLetterChannel: channelName
        .optional()
        .describe(
          "Receives the messages without attempts left. The default is the channel's name followed by `:dead`.",
        ),
    }),
    result: pulled,
    example: { ...example, max: 10 },
  },
  'consumers.ack': {
    summary: 'Acknowledge pulled messages, or the messages of a subscription up to a position.',
    route: 'POST /v1/consumers/ack',
    role: 'write',
    isUnordered: true,
    params: z
      .strictObject({
        ...anyConsumer,
        positions: positions.optional(),
        position: position.optional().describe('For a subscription, the position of the last processed message.'),
      })
      .refine((params) => (params.position === undefined) !== (params.positions === undefined), {
        error: 'either positions (for pulled messages) or position (for a subscription) is required',
      }),
    result: success,
    example: batchExample,
  },
  'consumers.release': {
    summary: 'End the leases of pulled messages, so that they are delivered again.',
    route: 'POST /v1/consumers/release',
    role: 'write',
    isUnordered: true,
    params: z.strictObject({
      ...backendConsumer,
      positions,
      delaySeconds: seconds(0, MAX_LEASE_SECONDS).default(0).describe('The time until the next delivery.'),
    }),
    result: leases,
    example: batchExample,
  },
  'consumers.extend': {
    summary: 'Renew the leases of pulled messages.',
    route: 'POST /v1/consumers/extend',
    role: 'write',
    isUnordered: true,
    params: z.strictObject({
      ...backendConsumer,
      positions,
      leaseSeconds: leaseSeconds.describe('The leases end this long from now.'),
    }),
    result: leases,
    example: batchExample,
  },
  'consumers.acknowledged': {
    summary: 'Check whether a consumer has acknowledged a message.',
    route: 'GET /v1/consumers/acknowledged',
    role: 'read',
    params: z.object({
      channel: anyConsumer.channel.meta({ example: 'user:1001' }),
      consumer: anyConsumer.consumer.meta({ example: 'phone' }),
      user: anyConsumer.user,
      position: position.meta({ description: 'The position of the message.', example: '1k2f9x-3:57' }),
    }),
    result: z.object({ acknowledged: flag('False also if the consumer does not exist or started after the message.') }),
  },
  consumers: {
    summary: 'List consumers with their lag, with pagination.',
    route: 'GET /v1/consumers',
    role: 'read',
    params: z.object({
      channel: channelFilter('Matches the consumers of this channel.'),
      after: z
        .string(expected('the next value of the previous page'))
        .max(MAX_CURSOR_LENGTH)
        .default('')
        .describe('The `next` value of the previous page.'),
      limit,
    }),
    result: list,
  },
  'consumers.reset': {
    summary: 'Move a consumer to a position. Its leases and its subscription end.',
    route: 'POST /v1/consumers/reset',
    role: 'write',
    params: z.strictObject({
      ...anyConsumer,
      position: position.describe('The consumer continues after this position, or at `oldest` or `new`.'),
    }),
    result: z.object({ position: text('The new position.') }),
    example: { ...example, position: 'oldest' },
  },
  'consumers.delete': {
    summary: 'Delete a consumer. Its leases and its subscription end.',
    route: 'POST /v1/consumers/delete',
    role: 'write',
    params: z.strictObject(anyConsumer),
    result: z.object({ deleted: flag('False if the consumer did not exist.') }),
    example,
  },
} satisfies Record<string, AdminMethod>;
