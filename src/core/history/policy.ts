/** Which channels have a history: the configured list, in which the first entry that matches a channel counts. */
import { validateChannelName } from '../channel-name.js';
import type { HistoryRule } from '../mesh-options.js';
import { Pattern } from '../pattern.js';
import { hash128 } from '../peers/hash128.js';
import { channelOfPresenceStream } from '../presence-stream-name.js';

/** Of hidden streams, before their sequencer has said how much of them it needs (presence/reconciler.ts). */
const HIDDEN: HistoryRule = { channels: [], size: 100, ttlMs: 300_000 };

export class HistoryPolicies {
  /** The same on all nodes whose rules are the same; empty without rules. */
  readonly hash: string;
  private readonly patterns: readonly { readonly pattern: Pattern; readonly rule: HistoryRule }[];

  constructor(rules: readonly HistoryRule[]) {
    this.patterns = rules.flatMap((rule) => rule.channels.map((text) => ({ pattern: new Pattern(text), rule })));
    const told = rules.map(({ channels, size, ttlMs, presence }) => [channels, size, ttlMs, ...(presence ? [1] : [])]);
    const { a, b } = hash128(JSON.stringify(told));
    this.hash = rules.length === 0 ? '' : `${a.toString(36)}${b.toString(36)}`;
  }

  /** Null: nothing is kept of it. `name`: a channel, or where its presence is told (presence-stream-name.ts). */
  of(name: string): HistoryRule | null {
    const channel = channelOfPresenceStream(name);
    // What is no channel, such as the name that a pattern goes by, has none: peers end a link on which one is asked about.
    if (validateChannelName(channel ?? name) !== null) return null;
    for (const { pattern, rule } of this.patterns) {
      if (!pattern.matches(channel ?? name)) continue;
      if (channel !== null) return rule.presence ? HIDDEN : null;
      return rule.size === 0 ? null : rule;
    }
    return null;
  }
}
