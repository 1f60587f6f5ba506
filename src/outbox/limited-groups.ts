/**
 * The name prefixes of the channel groups that `groupLimit` has refused. Reads skip them, because a group can have more channels
 * than the relay could try, or list, before its pause ends.
 *
 * The relay does not know the patterns of the groups, so it takes the prefix from a refused channel. The order of rows does not
 * depend on that guess, because a prefix delays all rows of a channel alike.
 */

/** A read compares each skipped row with every prefix. */
const MAX_PREFIXES = 64;

export class LimitedGroups {
  /** The end of each prefix's pause. */
  private readonly pauses = new Map<string, number>();

  add(group: string, channels: readonly string[], until: number): void {
    const [prefix, ...others] = channels.map((channel) => prefixOf(channel, group));
    // The error does not say which channels of a broadcast belong to the group.
    if (prefix == null || others.some((other) => other !== prefix)) return;
    for (const [known, end] of this.pauses) {
      if (prefix.startsWith(known)) return void this.pauses.set(known, Math.max(end, until));
      if (known.startsWith(prefix)) this.pauses.delete(known);
    }
    if (this.pauses.size < MAX_PREFIXES) this.pauses.set(prefix, until);
  }

  prefixes(now: number): string[] {
    for (const [prefix, end] of this.pauses) if (now >= end) this.pauses.delete(prefix);
    return [...this.pauses.keys()];
  }
}

/**
 * Returns the name up to the separator after the group, or null if it has none. The last occurrence of the group is used, because
 * an earlier one could be a part of the pattern that all groups share.
 */
function prefixOf(channel: string, group: string): string | null {
  const start = channel.lastIndexOf(group);
  const end = start + group.length + 1;
  return start < 0 || end > channel.length ? null : channel.slice(0, end);
}
