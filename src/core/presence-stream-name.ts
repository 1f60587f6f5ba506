/**
 * A presence stream is the internal channel that carries another channel's presence changes. It is routed and stored
 * like any channel. Its name contains a space, so clients cannot use it.
 */
import { isPatternName } from './pattern.js';

const MARK = 'presence ';

export function presenceStreamOf(channel: string): string {
  return MARK + channel;
}

/** Returns the channel that a presence stream belongs to, or null if `name` is an ordinary channel or a pattern. */
export function channelOfPresenceStream(name: string): string | null {
  return name.startsWith(MARK) && !isPatternName(name) ? name.slice(MARK.length) : null;
}
