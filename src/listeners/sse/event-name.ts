/** The `event` parameter of an SSE request, which names the events that carry messages. */

const CHANNEL = '{channel}';
const MAX_LENGTH = 128;
/** A line break would start another field of the event. Braces are reserved for placeholders. */
const INVALID = /[\s\p{Cc}{}]/u;

const CONTROL_EVENTS = ['ready', 'position', 'reset', 'refused', 'close'];

/** An EventSource fires `open` and `error` itself, and its listeners cannot tell those from events of the same name. */
const RESERVED: ReadonlySet<string> = new Set([...CONTROL_EVENTS, 'open', 'error']);

/** These names are reserved only on a stream that has a map. */
const MAP_EVENTS = ['clear', 'remove'];

const expand = (template: string, channel: string): string => template.replaceAll(CHANNEL, () => channel);

/** Returns an error message, or null if the parameter gives the messages of all these channels a valid name. */
export function validateEventName(template: string, channels: readonly string[]): string | null {
  if (template === '' || template.length > MAX_LENGTH || INVALID.test(expand(template, '-')))
    return `event must have 1 to ${MAX_LENGTH} characters without white space, control characters or braces, except for the placeholder ${CHANNEL}`;
  if (template.indexOf(CHANNEL) !== template.lastIndexOf(CHANNEL)) return `event may contain ${CHANNEL} only once`;
  const reserved = channels.map((channel) => expand(template, channel)).find((name) => RESERVED.has(name));
  if (reserved === undefined) return null;
  return `the event name ${reserved} is reserved; add a prefix, as in event=app-${template}`;
}

/** Returns an error message if a client could not tell a message from an event of a map, or null. */
export function validateMapEventNames(template: string | undefined, channels: readonly string[]): string | null {
  const reserved = MAP_EVENTS.find((name) => channels.some((channel) => eventNameOf(template, channel) === name));
  if (reserved === undefined) return null;
  return `a map reserves the event name ${reserved}; add a prefix, as in event=app-${template}`;
}

/**
 * Returns the name of a message's event, or undefined for the default name. A message that was sent to the connection
 * directly has no channel.
 */
export function eventNameOf(template: string | undefined, channel?: string): string | undefined {
  if (template === undefined || !template.includes(CHANNEL)) return template;
  if (channel === undefined) return undefined;
  const name = expand(template, channel);
  // A backend can subscribe the connection to a channel that was not validated with the request.
  return RESERVED.has(name) ? undefined : name;
}
