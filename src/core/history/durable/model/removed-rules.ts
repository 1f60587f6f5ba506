/**
 * When a durable rule is removed, a broader rule with lower limits may match its channels. The removal may be a mistake, so
 * rosters list the rule for a grace period, in which those channels keep their limits.
 */

import { DEFAULTS } from '../../../mesh-options.js';
import type { RuleSet } from '../../log/policy.js';
import { type RemovedRule, type Roster, ruleSetsOf } from './roster.js';

const GRACE_MS = DEFAULTS.abandonedMapMs;
const MAX_REMOVED_RULES = 1000;

/** Returns the removed rules of the roster that follows `previous`. `runningTimes` are those of its participants. */
export function removedRulesAfter(
  previous: Roster | undefined,
  sets: readonly RuleSet[],
  runningTimes: readonly number[],
): RemovedRule[] {
  if (previous === undefined) return [];
  const until = Math.max(0, ...runningTimes) + GRACE_MS;
  const earlier = previous.removedRules?.filter((rule) => runningTimes.some((ms) => ms < rule.until)) ?? [];
  const candidates = (ruleSetsOf(previous) ?? [])
    .flat()
    .filter(({ durable, map }) => durable && !map)
    .flatMap(({ channels, size, ttlMs }) => channels.map((pattern) => ({ pattern, size, ttlMs, until })));
  const current = new Set(sets.flat().flatMap(({ channels }) => channels));
  return [...earlier, ...candidates].filter(({ pattern }) => !current.has(pattern)).slice(-MAX_REMOVED_RULES);
}
