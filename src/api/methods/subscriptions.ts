/** The methods with which a backend subscribes on its WebSocket connection, and their events. */
import * as z from 'zod';
import { validateConsumerName } from '../../core/history/consumers/protocol.js';
import { validatePosition } from '../../core/history/log/position.js';
import { READERS } from '../auth/authenticator.js';
import { emptyListAsObject, excerpt, isObject } from '../json.js';
import { count, type EventDeclaration, EXAMPLE_POSITION, flag, method, noResult, text } from './declaration.js';
import { channelName, channelNames, checked, expected, option, patterns } from './params.js';
import { payloadFields, provenanceFields } from './payload.js';
import { member, memberCounts, memberList, recoveryReason, SINCE } from './reading.js';

/** Validates a map from channels to positions. Returns an error message, or null. */
export function validateSince(since: unknown): string | null {
  if (!isObject(since)) return 'since must be an object that maps channels to positions';
  for (const [channel, position] of Object.entries(since)) {
    const wrong = validatePosition(position);
    if (wrong !== null) return `invalid position in since for ${excerpt(channel)}: ${wrong}`;
  }
  return null;
}

export const consumerName = checked<string>(validateConsumerName, {
  type: 'string',
  pattern: '^[A-Za-z0-9_.:@-]{1,64}$',
  description: 'The name of the consumer.',
});

export const consumerStart = z
  .enum(['oldest', 'new'], expected('"oldest" or "new"'))
  .optional()
  .describe('Where a new consumer starts. The default is the oldest retained message.');

/** Using a consumer changes stored state, so `read` is not enough. */
export const CONSUMER_ROLES = ['write', 'consume'] as const;

const channel = text('The channel name.');
const pattern = text('The matching pattern. Absent for a channel subscription.').optional();
const common = {
  roles: READERS,
  allowsScripts: false,
  kind: 'idempotent',
  effect: 'change',
  needsConnection: true,
} as const;
/** Ending a subscription reveals nothing about a channel. */
const ending = { ...common, channels: () => [], result: noResult };
const errors = {
  overloaded: 'A [subscription limit](limits.md#api-limits) is reached.',
  not_ready: 'The cluster did not confirm the subscription in time.',
};

export const SUBSCRIPTION_METHODS = {
  subscribe: method({
    ...common,
    summary: 'Subscribes the connection to channels.',
    details:
      'After the response, the subscription is in effect for publishes on every node, and the connection counts as a subscriber. Replayed messages arrive before the response. If one channel fails, the call adds no subscriptions, but those of other calls remain.',
    extraRoles: ({ consumer }) => (consumer === undefined ? null : CONSUMER_ROLES),
    channels: ({ channels }) => channels,
    audit: false,
    params: z.strictObject({
      channels: channelNames.describe('The channel names.'),
      since: checked<Record<string, string>>(validateSince, { type: 'object', additionalProperties: SINCE })
        .optional()
        .describe('The position to resume from, by channel name.'),
      consumer: consumerName
        .optional()
        .describe(
          'A [named consumer](../consumers.md) that stores the position of each channel. It requires the role `write` or `consume`, and replaces an existing subscription.',
        ),
      start: consumerStart,
      shared: option
        .optional()
        .describe(
          "Joins the consumer's other shared subscriptions instead of replacing them. Each of them receives every message.",
        ),
      replay: option
        .optional()
        .describe(
          "If false, the consumer's unacknowledged messages are [counted instead of replayed](../consumers.md#unread-counts).",
        ),
    }),
    keepSource: (params) => ({ ...params, since: emptyListAsObject(params.since) }),
    result: z.object({
      channels: z
        .array(
          z.object({
            channel,
            position: text('The position at which the subscription continues.').nullable(),
            recovered: flag(
              'False if messages after `since` are unavailable. The subscription is active regardless.',
            ).optional(),
            reason: recoveryReason,
            created: flag('True if this call has [created](../consumers.md#expiry) the consumer.').optional(),
            unread: count('With `replay: false`, the number of messages after `acknowledged`.').optional(),
            acknowledged: text("With `replay: false`, the consumer's position.").optional(),
          }),
        )
        .describe('The channels that have history.'),
    }),
    errors,
    example: {
      params: { channels: ['room.1'], since: { 'room.1': '1k2f9x-3:56' } },
      result: { channels: [{ channel: 'room.1', position: EXAMPLE_POSITION, recovered: true }] },
    },
  }),
  unsubscribe: method({
    ...ending,
    summary: 'Removes channel subscriptions of the connection.',
    details: 'Pattern subscriptions remain, and channels that are not subscribed are ignored.',
    audit: false,
    params: z.strictObject({ channels: channelNames.optional().describe('The channel names. The default is all.') }),
    example: { params: { channels: ['room.1'] }, result: {} },
  }),
  subscribePatterns: method({
    ...common,
    summary: 'Subscribes the connection to all current and future channels that match a pattern.',
    details:
      'In a pattern, `*` matches zero or more characters. No other character is special. A message is delivered and counted once for each matching subscription, so you receive it twice if you subscribe to both a channel and a pattern that matches it.',
    channels: ({ patterns }) => patterns,
    audit: false,
    params: z.strictObject({ patterns: patterns.describe('The patterns.') }),
    result: noResult,
    errors: {
      ...errors,
      overloaded:
        'A [subscription limit](limits.md#api-limits), `api.maxPatterns` or `cluster.maxPatterns` is reached.',
    },
    example: { params: { patterns: ['room.*'] }, result: {} },
  }),
  unsubscribePatterns: method({
    ...ending,
    summary: 'Removes pattern subscriptions of the connection.',
    audit: false,
    params: z.strictObject({
      patterns: patterns.optional().describe('The patterns, exactly as you subscribed to them. The default is all.'),
    }),
    example: { params: { patterns: ['room.*'] }, result: {} },
  }),
  'presence.follow': method({
    ...common,
    ...memberList,
    summary: "Returns a channel's member list, and then sends a `presence.change` event for every change.",
    details: 'Events pause while the channel has more than `presence.maxMembersForEvents` members.',
    channels: ({ channel }) => [channel],
    audit: false,
    params: z.strictObject({ channel: channelName }),
    errors: { ...memberList.errors, overloaded: 'The connection already follows 1,000 channels.' },
  }),
  'presence.unfollow': method({
    ...ending,
    summary: 'Stops the presence events of a channel.',
    details: 'The call succeeds even if the connection did not follow the channel.',
    audit: false,
    params: z.strictObject({ channel: channelName }),
    example: { params: { channel: 'room.1' }, result: {} },
  }),
};

export const SUBSCRIPTION_EVENTS = {
  message: {
    summary: 'A message was published to a subscribed channel.',
    params: z.object({
      channel,
      pattern,
      ...payloadFields,
      position: text('The position of the message, if the channel has history.').optional(),
      ...provenanceFields,
    }),
  },
  gap: {
    summary: 'Messages were lost, so reload the state that depends on them.',
    params: z.object({
      channel: text(
        'Absent after a partition or a node crash, when any channel without history may be affected.',
      ).optional(),
      pattern,
    }),
  },
  unsubscribed: {
    summary: 'The cluster [ended a subscription](../consumers.md#when-a-subscription-ends).',
    params: z.object({ channel, reason: text('Why the subscription ended.') }),
  },
  'presence.change': {
    summary: 'The members of a followed channel have changed.',
    params: z.object({
      channel,
      event: z.enum(['join', 'update', 'leave']).describe("`update` means that the member's `info` has changed."),
      ...member.shape,
      ...memberCounts,
    }),
  },
} satisfies Record<string, EventDeclaration>;
