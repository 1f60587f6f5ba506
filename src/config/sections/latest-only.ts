/** The rules of `clients.latestOnly` (docs/latest-only.md). */
import * as z from 'zod';
import { integer } from './fields.js';
import { channelPattern } from './history.js';

const rule = z.strictObject({
  channels: z.array(channelPattern).min(1).meta({
    doc: 'Channels on which each message replaces the one before it, such as prices or positions. `*` matches any characters. The first matching rule applies. Maps cannot have a rule.',
  }),
  intervalMs: integer(
    'Minimum time between two messages of one channel to one client. The client always receives the last message. With 0, only slow WebSocket clients skip messages.',
    { default: 0, min: 0, max: 3_600_000, unit: 'ms' },
  ),
});

export const latestOnly = z.array(rule).optional().meta({
  doc: 'Channels on which clients receive only the latest message, and skip the ones that it replaces. Backends and consumers still receive every message.',
});

export type LatestOnlyRule = z.infer<typeof rule>;
