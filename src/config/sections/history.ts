/** The history settings (docs/history.md). */
import * as z from 'zod';
import { flag, integer } from './fields.js';

export const channelPattern = z
  .string()
  .regex(/^[^\s\p{Cc}]{1,255}$/u, 'a channel pattern such as room.*, without white space or control characters');

export const channelName = z
  .string()
  .refine(
    (name) => /^[^\s\p{Cc}*]+$/u.test(name) && Buffer.byteLength(name) <= 255,
    'the name of one channel, without * or white space',
  );

export const consumerName = z
  .string()
  .regex(/^[\w.:@-]{1,64}$/, '1 to 64 ASCII letters, digits and the characters _ . : @ -');

export const MAX_MEMORY_SIZE = 100_000;

const MAX_MAP_BYTES = 4_194_304;

const map = z.strictObject({
  keyTtlSeconds: z.number().min(0).max(31_536_000).default(0).meta({
    doc: 'Time after its last write at which a key is removed. 0 means that keys do not expire. Durable maps require 0.',
    unit: 's',
  }),
  clients: z
    .array(z.enum(['set', 'remove']))
    .default([])
    .meta({ doc: 'The writes that subscribed clients may make. Backends and scripts can always write.' }),
  clientKey: z.enum(['any', 'client', 'user']).default('any').meta({
    doc: 'The key that a client writes. `any` lets it choose any key. `client` and `user` replace the key with its client ID or user ID.',
  }),
  removeOnLeave: flag(
    "Remove the key that equals a client's ID when its subscription ends. Requires `keyTtlSeconds`, which removes the keys of a crashed node's clients.",
    { default: false },
  ),
  maxKeys: integer('Maximum number of keys in each map.', { default: 10_000, min: 1, max: 100_000, unit: 'keys' }),
  maxBytes: integer('Maximum size of each map, including its keys. Each new subscriber receives the whole map.', {
    default: 1_048_576,
    min: 1024,
    max: MAX_MAP_BYTES,
    unit: 'bytes',
  }),
});

const forward = z.strictObject({
  to: channelName.meta({ doc: 'The durable channel that receives the copies. Clients must have no access to it.' }),
  unacknowledgedSeconds: z.number().min(0.1).max(31_536_000).optional().meta({
    doc: "Copy a message only if no client's consumer has acknowledged it within this time. Unset: copy every message at once.",
    unit: 's',
  }),
  consumers: z.array(consumerName).min(1).max(16).optional().meta({
    doc: 'Names of the consumers whose acknowledgements prevent the copy. Unset: all consumers of clients.',
  }),
});

const rule = z.strictObject({
  channels: z
    .array(channelPattern)
    .min(1)
    .meta({ doc: 'Channel patterns that this rule applies to. `*` matches any characters.' }),
  size: integer(
    'Maximum number of messages stored for each channel. A larger history lets clients recover after longer disconnections but uses more memory or disk space on each replica. The limit is 100,000 unless the rule is durable. Use 0 for presence without history. Required in a durable rule without `map`.',
    { default: 100, min: 0, max: 4_000_000_000, unit: 'messages' },
  ),
  presence: z
    .boolean()
    .default(false)
    .meta({ doc: 'Track which clients are on these channels, and send join and leave events.' }),
  ttlSeconds: z.number().min(0).max(31_536_000).default(300).meta({
    doc: 'How long each message is stored. Required in a durable rule without `map`, where 0 means no time limit, so only `size` removes messages.',
    unit: 's',
  }),
  durable: z.boolean().default(false).meta({
    doc: 'Write each message to disk on all its replicas before it is delivered and acknowledged, so that it survives a restart of the whole cluster. Requires nodes with `storage.directory`.',
  }),
  whenFull: z.enum(['drop', 'refuse']).optional().meta({
    doc: 'Action when a publish finds `size` messages in the channel. `drop` removes the oldest message. `refuse` fails with a retryable error instead while a backend consumer has not acknowledged that message, and requires a durable rule. Unset: `refuse` in a durable rule without `map` or `forward`, and otherwise `drop`.',
  }),
  forward: z.array(forward).max(4).optional().meta({
    doc: 'Forwarding rules, which copy the messages of these durable channels to a job channel.',
  }),
  map: map.optional().meta({
    doc: 'Makes the channels maps, which keep the latest value of each key. `size` is then the number of changes that are kept for reconnecting clients. Use `{}` for the defaults.',
  }),
});

export const history = z.array(rule).optional().meta({
  doc: 'History rules. Matching channels store their recent messages, so that reconnecting clients can recover what they missed. The first matching rule applies. Use the same rules on all nodes. A node without this setting uses the rules of the other nodes, and an empty list means that there are none.',
});

export const historyBytes = integer(
  'Memory limit for all history on this node, including replicas. Above it, the in-memory channels that have been idle longest lose their messages. Durable channels use up to 20% of it as a cache. 0 means 25% of the memory available to the process, up to 256 MiB.',
  { default: 0, min: 0, max: 1_099_511_627_776, unit: 'bytes' },
);

export const MAX_META_TTL_SECONDS = 31_536_000;

export const historyMetaTtlSeconds = integer(
  'How long a channel without messages or subscribers keeps its position. Clients that reconnect later cannot recover.',
  { default: 3600, min: 1, max: MAX_META_TTL_SECONDS, unit: 's' },
);
