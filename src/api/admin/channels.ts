/** The admin methods that list channels and describe one channel. */
import * as z from 'zod';
import {
  type AdminMethod,
  count,
  countByNode,
  flag,
  type Infer,
  nextPage,
  number,
  text,
  texts,
} from './declaration.js';
import { channelName, limit, patternFilter, textFilter } from './params.js';

const channel = text('The channel name.');

const report = z.object({
  channel,
  subscribers: countByNode('Subscriptions per node, including matching patterns.'),
  patterns: texts('Subscribed patterns on any node that match the channel.'),
  owners: texts('The nodes that track where the channel has subscribers, in the order in which a publisher asks them.'),
  route: z.array(z.object({ nodeId: text('The node name.'), why: text('Why a publish would be sent to this node.') })),
  lookup: z
    .object({ answeredBy: z.string().nullable() })
    .nullable()
    .describe(
      'Null if the responding node already knew the route. Otherwise it asked the owner `answeredBy`, which is null if no owner responded.',
    ),
  history: z
    .object({
      position: text('Position of the last message. Null if there is none, or the leader did not respond.').nullable(),
      bytes: count('Approximate size of the retained messages.'),
      keepers: z
        .array(
          z.object({
            nodeId: text('The node name.'),
            messages: count('Number of retained messages, or null if the node did not respond.').nullable(),
          }),
        )
        .describe('The replicas, with the leader first.'),
    })
    .nullable()
    .describe('Null for a channel without history.'),
  rule: z
    .object({
      channels: texts('The channel patterns of the rule.'),
      size: count('Maximum number of retained messages.'),
      ttlSeconds: number('Maximum age of retained messages.'),
    })
    .nullable()
    .describe('The `history` rule that applies to the channel, or null if none matches.'),
  durable: flag('True if the messages are stored on disk.'),
  presence: flag('True if presence is enabled for the channel.'),
});
export type ChannelReport = Infer<typeof report>;

const query = z.object({
  prefix: textFilter('Channel name prefix.'),
  match: patternFilter('A channel pattern, such as `*1001*`.'),
  after: textFilter('The `next` value of the previous page.'),
  limit,
});
export type ChannelQuery = Infer<typeof query>;

const list = z.object({
  channels: z
    .array(
      z.object({
        channel,
        subscribers: count('Number of subscribers in the cluster, excluding pattern subscribers.'),
        nodes: count('Number of nodes with subscribers.'),
      }),
    )
    .describe('Sorted by name.'),
  next: nextPage,
  matching: countByNode('Number of matching channels per node, across all pages.'),
});
export type ChannelList = Infer<typeof list>;

const traffic = z.object({
  channel,
  publishes: number('Publishes per second, across the cluster.'),
  deliveries: number('Deliveries per second, across the cluster.'),
});
export type TrafficReport = Infer<typeof traffic>;

export const CHANNEL_METHODS = {
  channel: {
    summary: 'Describe the subscribers and route of a channel.',
    route: 'GET /v1/channels/*',
    role: 'read',
    params: z.object({ c: channelName }),
    result: report,
    onPrimary: true,
  },
  channels: {
    summary: 'List the channels that have subscribers, with pagination.',
    route: 'GET /v1/channels',
    role: 'read',
    params: query,
    result: list,
  },
  traffic: {
    summary: 'List the busiest channels. Traffic is counted only while it is being queried.',
    route: 'GET /v1/traffic',
    role: 'read',
    params: z.object({ limit }),
    result: z.array(traffic),
  },
} satisfies Record<string, AdminMethod>;
