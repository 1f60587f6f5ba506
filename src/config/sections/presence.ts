/** The presence settings, which apply to channels whose history policy has `presence: true` (docs/presence.md). */
import * as z from 'zod';
import { integer, liveFile, SECRET_FILE, secret } from './fields.js';
import { webhookFields } from './webhook.js';

export const webhook = z.strictObject({
  url: z
    .url({ protocol: /^https?$/, error: 'an http or https URL' })
    .meta({ doc: 'URL that receives the events in POST requests.' }),
  secret: secret('Secret for signing the requests. If empty, requests are not signed.', { live: true }),
  secretFile: liveFile(SECRET_FILE),
  previousSecret: secret('A second secret that also signs the requests while `secret` is being rotated.', {
    live: true,
  }),
  previousSecretFile: liveFile(`${SECRET_FILE} The file may be empty.`),
  ...webhookFields,
  timeoutSeconds: z.number().min(0.1).max(300).default(10).meta({ doc: 'Timeout for each request.', unit: 's' }),
  maxRetrySeconds: z.number().min(0).max(86_400).default(300).meta({
    doc: 'How long to retry a failed request with exponential backoff. After that, the request is dropped and counted in the metrics.',
    unit: 's',
  }),
});

export const presence = z.strictObject({
  graceSeconds: z.number().min(0).max(3600).default(0).meta({
    doc: 'How long a user stays present after disconnecting. If the user reconnects within this time, the new connection joins before the old one leaves, so the number of users does not change.',
    unit: 's',
  }),
  maxMembersForEvents: integer(
    'Individual join and leave events are not sent for channels with more members than this. Event traffic grows with the number of members times the number of changes.',
    { default: 1000, min: 0, max: 1_000_000, unit: 'members' },
  ),
  maxListSize: integer('Maximum number of members in one presence response.', {
    default: 10_000,
    min: 1,
    max: 1_000_000,
    unit: 'members',
  }),
  maxInfoBytes: integer(
    'Maximum size of a member’s `info`. A client with a larger `info` cannot subscribe to presence channels.',
    { default: 16_384, min: 1024, max: 65_536, unit: 'bytes' },
  ),
  webhooks: z.array(webhook).max(16).default([]).meta({
    doc: 'Webhooks that receive join and leave events. Each event is sent by one node for the whole cluster.',
  }),
});

export type WebhookConfig = z.infer<typeof webhook>;
