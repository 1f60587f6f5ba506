/**
 * The name prefixes of the channel groups that `groupLimit` has refused. Reads skip them, because a group can have more channels
 * than the relay could try, or list, before its pause ends. Skipping keeps the order, because it delays all rows of a channel.
 */

/** A read compares each skipped row with every prefix. */
const MAX_PREFIXES = 64;

export class LimitedGroups {
  /** The end of each prefix's pause. */
  private readonly pauses = new Map<string, number>();

  add(prefix: string, until: number): void {
    if (this.pauses.has(prefix) || this.pauses.size < MAX_PREFIXES) this.pauses.set(prefix, until);
  }

  prefixes(now: number): string[] {
    for (const [prefix, end] of this.pauses) if (now >= end) this.pauses.delete(prefix);
    return [...this.pauses.keys()];
  }
}
