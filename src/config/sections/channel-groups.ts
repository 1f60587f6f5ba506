/** The setting that groups channels for the usage metrics (docs/guides/tenants.md). */
import * as z from 'zod';

/** Captures the text before the group, and the separator after it. Without a separator, the group ends with the name. */
export const GROUP_PATTERN = /^([^\s*{}]*)\{group\}(?:([^\s*{}]+)\*)?$/;

const groupPattern = z
  .string()
  .max(256)
  .regex(GROUP_PATTERN, 'a pattern such as "{group}:*", "tenant:{group}:*" or "room:{group}"');

export const channelGroups = z.array(groupPattern).max(16).default([]).meta({
  doc: 'Up to 16 patterns that assign channels to groups, such as `{group}:*` for the part before the first colon. The metrics then count publishes, published bytes and deliveries for each group. Empty: groups are not counted. Must be the same on all nodes.',
  live: true,
});
