/**
 * The position of a conditional publish travels to the leader in front of the message's headers, so other publishes have
 * no overhead. It is not stored.
 */

/** Headers are empty or a JSON object, so they never begin with this. */
const PREFIX = 'if ';

export const encodeCondition = (position: string, headers = ''): string => `${PREFIX}${position} ${headers}`;

/** Returns null if the publish is unconditional. */
export function decodeCondition(headers: string): { readonly position: string; readonly headers: string } | null {
  if (!headers.startsWith(PREFIX)) return null;
  const end = headers.indexOf(' ', PREFIX.length);
  return { position: headers.slice(PREFIX.length, end), headers: headers.slice(end + 1) };
}
