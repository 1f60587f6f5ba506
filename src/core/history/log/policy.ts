/** Maps channels to history policies. The first configured rule that matches a channel applies. */
import { validateChannelName } from '../../channel-name.js';
import type { HistoryRule } from '../../mesh-options.js';
import { Pattern } from '../../pattern.js';
import { hash128 } from '../../peers/hash128.js';

export class HistoryPolicies {
  /** A hash of the rules, which nodes compare to detect differences. Empty if there are no rules. */
  readonly hash: string;
  private readonly patterns: readonly { readonly pattern: Pattern; readonly rule: HistoryRule }[];

  constructor(rules: readonly HistoryRule[]) {
    this.patterns = rules.flatMap((rule) => rule.channels.map((text) => ({ pattern: new Pattern(text), rule })));
    const canonical = rules.map(({ channels, size, ttlMs, presence }) => [
      channels,
      size,
      ttlMs,
      ...(presence ? [1] : []),
    ]);
    const { a, b } = hash128(JSON.stringify(canonical));
    this.hash = rules.length === 0 ? '' : `${a.toString(36)}${b.toString(36)}`;
  }

  /** Returns the channel's policy, or null if it has no history. */
  of(channel: string): HistoryRule | null {
    const rule = this.match(channel);
    return rule?.size === 0 ? null : rule;
  }

  /** Returns the first rule that matches the channel, even if that rule retains no messages. */
  match(channel: string): HistoryRule | null {
    // Invalid channel names, such as the internal names of patterns, have no history. A peer closes the link if a
    // request contains such a name.
    if (validateChannelName(channel) !== null) return null;
    for (const { pattern, rule } of this.patterns) if (pattern.matches(channel)) return rule;
    return null;
  }
}
