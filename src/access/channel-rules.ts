/** Matches channel names against patterns in which `*` is any text and `{user}` is the client's user ID. */

export const USER = '{user}';

/**
 * Splits a rule into its patterns. Channel names may contain commas, as in `dialog#{user},*`, so a comma separates patterns only
 * next to white space, or if each part is a pattern with a fixed beginning, as in `news.*,chat.*`.
 */
export function patternsOf(text: string): string[] {
  return (text.match(/\S+/g) ?? []).flatMap((word) => {
    const pattern = word.replace(/^,+|,+$/g, '');
    const parts = pattern.split(',');
    return pattern === '' ? [] : parts.every((part) => /^[^*{].*(\*|\{user\})/.test(part)) ? parts : pattern;
  });
}

export class ChannelRules {
  /** Each pattern is split at its wildcards before the user ID is inserted, so the ID is always literal text. */
  private readonly patterns: readonly { readonly parts: readonly string[]; readonly needsUser: boolean }[];

  constructor(text: string) {
    this.patterns = patternsOf(text).map((pattern) => ({
      parts: pattern.split('*'),
      needsUser: pattern.includes(USER),
    }));
  }

  /** An anonymous client has the user ID `''` and matches no pattern that contains `{user}`. */
  allows(channel: string, user: string): boolean {
    return this.patterns.some(({ parts, needsUser }) => {
      if (!needsUser) return matches(parts, channel);
      const literal = parts.map((part) => part.split(USER).join(user));
      return user !== '' && matches(literal, channel);
    });
  }
}

/**
 * Matches each part at its first occurrence in the channel name. Unlike a regular expression, this never backtracks.
 */
function matches(parts: readonly string[], channel: string): boolean {
  const first = parts[0];
  const last = parts[parts.length - 1];
  if (parts.length === 1) return channel === first;
  if (!channel.startsWith(first)) return false;
  let offset = first.length;
  for (let i = 1; i < parts.length - 1; i++) {
    const found = channel.indexOf(parts[i], offset);
    if (found < 0) return false;
    offset = found + parts[i].length;
  }
  return channel.length - last.length >= offset && channel.endsWith(last);
}
