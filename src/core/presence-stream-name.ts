/**
 * The hidden channel on which everybody hears who comes to a channel and who goes (docs/history.md "Presence"): a channel like any other
 * for routing and history, under a name that no client can use, because it has a space in it.
 */
import { isPatternName } from './pattern.js';

const MARK = 'presence ';

export function presenceStreamOf(channel: string): string {
  return MARK + channel;
}

/** The channel whose presence is told there; null for an ordinary channel, and for a pattern. */
export function channelOfPresenceStream(name: string): string | null {
  return name.startsWith(MARK) && !isPatternName(name) ? name.slice(MARK.length) : null;
}
