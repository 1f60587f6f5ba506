/** The settings of Pusher apps (docs/compatibility/pusher.md), their validation, and the history policies that they imply. */
import { isDeepStrictEqual } from 'node:util';
import * as z from 'zod';
import { file, flag, integer, SECRET_FILE, secret } from './fields.js';
import { webhookFields } from './webhook.js';

const WEBHOOK_EVENTS = [
  'channel_occupied',
  'channel_vacated',
  'member_added',
  'member_removed',
  'client_event',
  'cache_miss',
] as const;

const webhook = z.strictObject({
  url: z
    .url({ protocol: /^https?$/, error: 'an http or https URL' })
    .meta({ doc: 'URL that receives the app’s events in POST requests, signed with the app’s secret.' }),
  events: z
    .array(z.enum(WEBHOOK_EVENTS))
    .min(1)
    .default([...WEBHOOK_EVENTS])
    .meta({ doc: 'Events to send to this URL.' }),
  ...webhookFields,
  timeoutSeconds: z.number().min(0.1).max(300).default(10).meta({ doc: 'Timeout for each request.', unit: 's' }),
  maxRetrySeconds: z.number().min(0).max(86_400).default(300).meta({
    doc: 'How long to retry a failed request with exponential backoff before its events are dropped.',
    unit: 's',
  }),
  maxPendingEvents: integer(
    'Maximum number of undelivered `client_event` and `cache_miss` events on one node. Further events are dropped and counted.',
    { default: 10_000, min: 1, max: 1_000_000, unit: 'events' },
  ),
});

const limits = z.strictObject({
  maxConnections: z.number().int().min(1).max(1_000_000_000).optional().meta({
    doc: 'Maximum number of the app’s connections in the whole cluster. Further clients are closed with code 4004. Unset: no limit.',
    unit: 'connections',
  }),
  maxChannelNameLength: integer('Maximum length of a channel name.', {
    default: 164,
    min: 1,
    max: 900,
    unit: 'characters',
  }),
  maxEventNameLength: integer('Maximum length of an event name.', {
    default: 200,
    min: 1,
    max: 500,
    unit: 'characters',
  }),
  maxDataBytes: integer('Maximum size of an event’s data.', {
    default: 10_240,
    min: 1,
    max: 10_485_760,
    unit: 'bytes',
  }),
  maxChannelsPerEvent: integer('Maximum number of channels in one trigger.', {
    default: 100,
    min: 1,
    max: 10_000,
    unit: 'channels',
  }),
  maxBatchSize: integer('Maximum number of events in one batch.', { default: 10, min: 1, max: 1000, unit: 'events' }),
  maxPresenceUsers: integer(
    'Maximum number of users on a presence channel. `presence.maxMembersForEvents` limits the number of their connections.',
    { default: 100, min: 1, max: 1_000_000, unit: 'users' },
  ),
  maxChannelDataBytes: integer(
    'Maximum size of a presence member’s `channel_data`. `presence.maxInfoBytes` also limits its `user_info`.',
    { default: 1024, min: 16, max: 65_536, unit: 'bytes' },
  ),
  maxUserIdLength: integer('Maximum length of a user ID.', { default: 128, min: 1, max: 255, unit: 'characters' }),
  clientEventsPerSecond: integer('Maximum number of client events from one connection in a second.', {
    default: 10,
    min: 1,
    max: 1_000_000,
    unit: 'events',
  }),
  maxClockSkewSeconds: integer(
    'Maximum difference between the `auth_timestamp` of an HTTP request and the node’s clock.',
    { default: 600, min: 1, max: 86_400, unit: 's' },
  ),
});

const identifier = (doc: string) =>
  z
    .string()
    .regex(/^[\w.-]{1,128}$/, '1 to 128 letters, digits, dots, hyphens or underscores')
    .meta({ doc });

const app = z.strictObject({
  id: identifier('App ID, which server SDKs use in the paths of the HTTP API.'),
  key: identifier('Public app key, with which clients connect.'),
  secret: secret('Secret that signs subscriptions, HTTP requests and webhooks. Required.'),
  secretFile: file(SECRET_FILE),
  previousSecret: secret(
    'A second secret that is accepted while `secret` is being rotated. It does not sign webhooks.',
  ),
  previousSecretFile: file(`${SECRET_FILE} The file may be empty.`),
  channelPrefix: z
    .string()
    .regex(/^[\w=@,.;:-]{0,100}$/, 'up to 100 letters, digits or characters of _-=@,.;:')
    .default('')
    .meta({
      doc: 'Prefix of the app’s channels in the cluster, which the app never sees. Every app needs its own. Required if other listeners protect their channels.',
    }),
  clientEvents: flag('Allow clients to send `client-*` events on private and presence channels.', { default: false }),
  activityTimeoutSeconds: integer('Period of inactivity after which a client sends a ping.', {
    default: 30,
    min: 1,
    max: 3600,
    unit: 's',
  }),
  cacheTtlSeconds: integer('How long a cache channel keeps its last event.', {
    default: 1800,
    min: 1,
    max: 604_800,
    unit: 's',
  }),
  graceSeconds: z.number().min(0).max(3600).optional().meta({
    doc: 'How long a user stays a member, and a channel stays occupied, after the last connection has left. Unset: 3 seconds, unless `presence.graceSeconds` or `occupancy.graceSeconds` has been changed.',
    unit: 's',
  }),
  limits: limits.prefault({}),
  webhooks: z.array(webhook).max(16).default([]).meta({ doc: 'Endpoints that receive the app’s webhooks.' }),
});

export const apps = z.array(app).default([]).meta({
  doc: 'The apps of a `pusher` listener. Must be the same on all nodes.',
  live: true,
});

export type PusherAppConfig = z.infer<typeof app>;
export type PusherWebhookConfig = z.infer<typeof webhook>;
export type PusherWebhookEvent = (typeof WEBHOOK_EVENTS)[number];

type Servers = readonly { readonly protocol: string; readonly apps: readonly PusherAppConfig[] }[];

/** Returns each app once, longest prefix first, so that the first app whose prefix matches a channel owns it. */
export function pusherApps(servers: Servers): PusherAppConfig[] {
  const byId = new Map(servers.flatMap((server) => server.apps).map((one) => [one.id, one]));
  return [...byId.values()].sort(
    ({ channelPrefix: a }, { channelPrefix: b }) => b.length - a.length || (a < b ? -1 : 1),
  );
}

/** Returns the history policies of presence and cache channels. They take precedence over the `history` setting. */
export function pusherHistory(
  servers: Servers,
): { channels: string[]; size: number; presence: boolean; ttlSeconds: number }[] {
  return pusherApps(servers).flatMap(({ channelPrefix, cacheTtlSeconds: ttlSeconds }) => {
    const patterns = (...kinds: string[]): string[] => kinds.map((kind) => `${channelPrefix}${kind}-*`);
    return [
      { channels: patterns('presence-cache'), size: 1, presence: true, ttlSeconds },
      { channels: patterns('presence'), size: 0, presence: true, ttlSeconds },
      { channels: patterns('cache', 'private-cache', 'private-encrypted-cache'), size: 1, presence: false, ttlSeconds },
    ];
  });
}

/** Returns the channel patterns of the apps that have webhooks for occupied or vacated channels. */
export function pusherOccupancy(servers: Servers): string[] {
  return pusherApps(servers).flatMap(({ channelPrefix, webhooks }) =>
    webhooks
      .filter(({ events }) => events.some((name) => name.startsWith('channel_')))
      .flatMap(({ channels }) => channels.map((pattern) => channelPrefix + pattern)),
  );
}

export function validatePusherApps(servers: Servers, report: (path: string, text: string) => void): void {
  const earlier: { readonly server: number; readonly path: string; readonly app: PusherAppConfig }[] = [];
  for (const [server, { protocol, apps: listed }] of servers.entries()) {
    if (protocol === 'pusher' && listed.length === 0)
      report(`servers.${server}.apps`, 'protocol pusher requires at least one app with an id, key and secret');
    if (protocol !== 'pusher' && listed.length > 0) report(`servers.${server}.apps`, 'requires protocol: pusher');
    for (const [i, one] of listed.entries()) {
      const path = `servers.${server}.apps.${i}`;
      if (one.secret === '') report(`${path}.secret`, 'is required; set secret or secretFile');
      // Several listeners may serve the same app, for example with and without TLS.
      const others = earlier.filter((other) => other.server === server || !isDeepStrictEqual(other.app, one));
      for (const name of ['id', 'key', 'channelPrefix'] as const) {
        const same = others.find((other) => other.app[name] === one[name]);
        if (same !== undefined)
          report(`${path}.${name}`, `"${one[name]}" is already used by ${same.path}; every app needs its own ${name}`);
      }
      earlier.push({ server, path, app: one });
    }
  }
}
