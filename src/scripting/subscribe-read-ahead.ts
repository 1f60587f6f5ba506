/**
 * Implements the `read_ahead` option of `conn:subscribe`. A connection's callbacks run one at a time, so each queued
 * subscribe request would wait for its own round trip to the channel's owners. Registering the node's interest in those
 * channels early lets them share one round trip. The client is not subscribed until its request is handled, so the order
 * of replies and messages does not change.
 */

import type { ClientAccess } from '../access/client-access.js';
import { validateChannelName } from '../core/channel-name.js';
import { parseJsonOrNull } from '../core/util/json.js';
import type { ConnectionState } from './connection-state.js';

/** Maximum number of queued messages to inspect at once. */
const MAX_MESSAGES = 256;
/** Larger messages are not parsed. A request for the longest channel name is about half this size. */
const MAX_MESSAGE_BYTES = 2048;

/** Returns the channels of the queued subscribe requests that the rules allow. Each request is reported only once. */
export function queuedChannels({ queue, connection }: ConnectionState, access: Pick<ClientAccess, 'allows'>): string[] {
  const channels: string[] = [];
  if (queue === null) return channels;
  const count = Math.min(queue.length, MAX_MESSAGES, connection.maxSubscriptions);
  for (let i = 0; i < count; i++) {
    const event = queue[i];
    if (event.kind !== 'message' || event.isInspected) continue;
    event.isInspected = true;
    const channel = requestedChannel(event.payload);
    if (channel !== null && access.allows('subscribe', channel, connection.user) !== false) channels.push(channel);
  }
  return channels;
}

/** Returns the channel of `{"op":"subscribe","channel":"…"}`, or null for any other message. */
function requestedChannel(payload: Buffer): string | null {
  if (payload.length > MAX_MESSAGE_BYTES) return null;
  const request = parseJsonOrNull(payload.toString()) as { readonly op?: unknown; readonly channel?: unknown } | null;
  if (request?.op !== 'subscribe' || typeof request.channel !== 'string') return null;
  return validateChannelName(request.channel) === null ? request.channel : null;
}
