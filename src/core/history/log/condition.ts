/**
 * A conditional publish is appended only if the channel ends at a given position. The position travels to the leader in
 * front of the message's headers, so other publishes have no overhead, and it is not stored.
 */
import type { Position } from '../../message.js';
import { containsPosition, formatPosition, type LogRange, parsePosition } from './position.js';

/** Headers are empty or a JSON object, so they never begin with this. */
const PREFIX = 'if ';

/** Returns an error message unless the value is a position, `"0"` or omitted. */
export function validateCondition(value: unknown): string | null {
  if (value === undefined || value === null) return null;
  if (typeof value === 'string' && (parsePosition(value)?.offset ?? -1) >= 0) return null;
  return `ifPosition must be the position of the channel's last message (such as "1k2f9x-3:57"), or "0" if it never had one`;
}

/** Returns an error message unless the value is a position that can be the condition of a write to a map. */
export function validateMapCondition(value: unknown): string | null {
  if (typeof value === 'string' && parsePosition(value)?.epoch) return null;
  return 'the condition must be a position from a read, write or change of the map, such as "1k2f9x-3:57"';
}

export function encodeCondition(position: Position, headers = ''): string {
  return `${PREFIX}${formatPosition(position)} ${headers}`;
}

/** Returns null if the publish is unconditional. */
export function decodeCondition(
  headers: string,
): { readonly position: Position | null; readonly headers: string } | null {
  if (!headers.startsWith(PREFIX)) return null;
  const end = headers.indexOf(' ', PREFIX.length);
  return { position: parsePosition(headers.slice(PREFIX.length, end)), headers: headers.slice(end + 1) };
}

export function endsAt(log: LogRange, position: Position | null): boolean {
  return position?.offset === log.lastOffset && (position.epoch === '' || containsPosition(log, position));
}
