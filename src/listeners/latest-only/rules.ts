/** Matches channels against `clients.latestOnly`, which can change while the node runs. */
import { isDeepStrictEqual } from 'node:util';
import type { LatestOnlyRule } from '../../config/sections/latest-only.js';
import { isInternalChannel } from '../../core/channels/internal-names.js';
import { isPatternName, Pattern } from '../../core/channels/pattern.js';

export type ReadRules = () => readonly LatestOnlyRule[] | undefined;

export class LatestOnlyRules {
  private source: ReturnType<ReadRules> = undefined;
  private patterns: readonly { readonly pattern: Pattern; readonly intervalMs: number }[] = [];

  constructor(private readonly read: ReadRules) {}

  /** Reads the setting, and returns true if it has changed. */
  refresh(): boolean {
    const before = this.source;
    this.source = this.read();
    if (this.source === before || isDeepStrictEqual(this.source, before)) return false;
    this.patterns = (this.source ?? []).flatMap(({ channels, intervalMs }) =>
      channels.map((text) => ({ pattern: new Pattern(text), intervalMs })),
    );
    return true;
  }

  /** Returns the interval of the first rule that matches the channel, or null if there is none. */
  intervalOf(channel: string): number | null {
    for (const { pattern, intervalMs } of this.patterns)
      if (pattern.matches(channel)) return isInternalChannel(channel) || isPatternName(channel) ? null : intervalMs;
    return null;
  }
}
