/**
 * Excludes one connection from a publish. Between nodes and in the history, the client ID is stored as the first
 * property of the message's JSON headers, so messages without an exclusion have no overhead. The ID is moved to
 * `Message.exclude` before delivery.
 */
import { bootOfClientId } from './client-id.js';
import { EXCLUDE } from './features.js';
import type { Message } from './message.js';
import type { PeerTable } from './peers/peer-table.js';
import type { Subscriber } from './ports.js';

const PREFIX = '{"exclude":"';

/** Returns an error message unless the value is a client ID or is omitted. `name` is the caller's name for the field. */
export function validateExclude(value: unknown, name = 'exclude'): string | null {
  if (value === undefined || value === null) return null;
  if (typeof value === 'string' && bootOfClientId(value) !== null) return null;
  return `${name} must be the client ID of a connection, as a decimal string`;
}

/** Returns an error message if a member could deliver the message to the excluded connection. */
export function exclusionRefusal(clientId: string, peers: PeerTable): string | null {
  const boot = bootOfClientId(clientId);
  const peer = peers.lacking(EXCLUDE)[0] ?? peers.inView.find((one) => one.record.boot === boot && !one.features);
  if (peer === undefined) return null;
  const why = peer.features === null ? 'has not connected yet' : 'does not support it; upgrade all nodes first';
  return `cannot exclude a connection: node ${peer.nodeId} ${why}`;
}

/** Adds the client ID to `headers`, which must be empty or a JSON object. */
export function encodeExclusion(clientId: string, headers = ''): string {
  return `${PREFIX}${clientId}"${headers.length <= 2 ? '}' : `,${headers.slice(1)}`}`;
}

/** Returns the message with `exclude` set and the publisher's original headers. */
export function decodeExclusion(message: Message): Message {
  const { headers } = message;
  if (!headers?.startsWith(PREFIX)) return message;
  const end = headers.indexOf('"', PREFIX.length);
  const rest = headers.slice(end + 2);
  return { ...message, exclude: headers.slice(PREFIX.length, end), headers: rest && `{${rest}` };
}

export function isExcluded({ id, standsFor }: Subscriber, { exclude }: Message): boolean {
  return exclude !== undefined && exclude === (standsFor ?? id);
}
