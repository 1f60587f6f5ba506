/** Compares the history rules of a roster's nodes, which differ while a change is rolled out. */

import type { HistoryRule } from '../../mesh-options.js';
import { HistoryPolicies } from '../log/policy.js';

export class DurableRules {
  /** False in the usual case that all nodes have the same rules. */
  readonly differ: boolean;
  private readonly policies: readonly HistoryPolicies[];

  /** `ruleSets` lists each distinct `history` setting once. */
  constructor(ruleSets: readonly (readonly HistoryRule[])[]) {
    this.differ = ruleSets.length > 1;
    this.policies = ruleSets.map((rules) => new HistoryPolicies(rules));
  }

  /** Returns true if the channel is durable on any node. */
  includes(channel: string): boolean {
    return this.policies.some((policies) => policies.of(channel)?.durable);
  }

  /** Returns true if the channel is durable on every node. Otherwise, publishes may bypass its durable log. */
  allAgreeOn(channel: string): boolean {
    return this.policies.every((policies) => policies.of(channel)?.durable);
  }
}
