/** Maps channels to history policies. The first configured rule that matches a channel applies. */
import { validateChannelName } from '../channel-name.js';
import type { HistoryRule } from '../mesh-options.js';
import { Pattern } from '../pattern.js';
import { hash128 } from '../peers/hash128.js';
import { channelOfPresenceStream } from '../presence-stream-name.js';

/**
 * The default policy of presence streams. It applies until a stream's leader sets the retention
 * (presence/presence-log.ts).
 */
const PRESENCE_POLICY: HistoryRule = { channels: [], size: 100, ttlMs: 300_000 };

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

  /** Returns the policy of a channel or presence stream (presence-stream-name.ts), or null if it has no history. */
  of(name: string): HistoryRule | null {
    const channel = channelOfPresenceStream(name);
    // Invalid channel names, such as the internal names of patterns, have no history. A peer closes the link if a
    // request contains such a name.
    if (validateChannelName(channel ?? name) !== null) return null;
    for (const { pattern, rule } of this.patterns) {
      if (!pattern.matches(channel ?? name)) continue;
      if (channel !== null) return rule.presence ? PRESENCE_POLICY : null;
      return rule.size === 0 ? null : rule;
    }
    return null;
  }
}
