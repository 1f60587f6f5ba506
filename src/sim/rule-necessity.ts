/**
 * Shows that every rule is needed (`lumesh sim --rules`, `npm run sim:rules`): for each there is a seed that fails without it,
 * and the same seed passes with it. A rule that can be left out without a failing seed would be tested by nothing.
 */

import { flagsOf, type Print, runSeed } from './run-seeds.js';
import { RULE_NAMES, RULES, type SafetyRule } from './safety-rules.js';
import type { Profile } from './scenario/fault-plan.js';
import type { SwarmChoice } from './scenario/swarm.js';

/** The faults that most rules are there for come together most often in `races`. */
const PROFILE_OF: Partial<Readonly<Record<SafetyRule, Profile>>> = {
  // Nodes come while others publish.
  'join-gate': 'rolling',
  // News of a death amid a handshake: in `races` one seed in a thousand meets it.
  'mismatched-announcements-included': 'flaps',
  // Without it copies look diverged that are not: seen where nothing but restarts happens.
  'history-barrier': 'rolling',
  'history-replicate-first': 'history',
  'history-fence': 'history-split',
  'history-forget': 'history',
  'history-own-epoch': 'history-split',
  'read-after-acknowledgement': 'history',
  'hold-while-reading': 'history',
  'presence-roll': 'presence',
  'presence-of-the-dead': 'presence',
  'list-after-keepers': 'presence',
  'told-to-keepers': 'presence',
  'presence-before-confirmation': 'presence',
  'presence-corrections': 'presence-split',
  'presence-view-repair': 'presence-split',
};

/** A seed that failed without the rule when it was last looked for, and soon: where a search begins. */
const LIKELY: Readonly<Record<SafetyRule, number>> = {
  'history-barrier': 15,
  'history-replicate-first': 189,
  'history-fence': 36,
  'history-forget': 1,
  'history-own-epoch': 4,
  'read-after-acknowledgement': 58,
  'hold-while-reading': 1,
  'presence-roll': 17,
  'presence-of-the-dead': 1,
  'list-after-keepers': 18,
  'told-to-keepers': 10,
  'presence-before-confirmation': 4,
  'presence-corrections': 80,
  'presence-view-repair': 4,
  'sync-after-registers': 6,
  settled: 37,
  'versioned-register-ack': 2,
  'all-owners-acknowledge': 19,
  'unsynced-members-included': 1,
  'owner-check': 2,
  'digest-equality': 21,
  'mismatched-announcements-included': 174,
  'lease-wait': 2,
  'holder-clock-from-sending': 29,
  'leases-survive': 29,
  'gen-in-digest': 43,
  'join-gate': 3,
  'merge-members': 11,
};

/** The invariant that each rule protects. A seed proves the rule only if this invariant is the first to be violated. */
export const EXPECTED_VIOLATION: Readonly<Record<SafetyRule, string>> = {
  'sync-after-registers': 'a sync mark means all rows',
  settled: 'coverage',
  'versioned-register-ack': 'coverage',
  'all-owners-acknowledge': 'a sync mark means all rows',
  'unsynced-members-included': 'coverage',
  'owner-check': 'coverage',
  'digest-equality': 'coverage',
  'mismatched-announcements-included': 'coverage',
  'lease-wait': 'coverage',
  'holder-clock-from-sending': 'leases end',
  'leases-survive': 'coverage',
  'gen-in-digest': 'a sync mark means all rows',
  'join-gate': 'coverage',
  'merge-members': 'coverage',
  'history-barrier': 'what is kept is known',
  'history-replicate-first': 'true means everything',
  'history-fence': 'whole again after faults',
  'history-forget': 'whole again after faults',
  'history-own-epoch': 'a position one message',
  // The early read reaches a leader that does not know the position yet. It can also lose a message, but the next message on the
  // channel reveals the gap and repairs it, so the loss needs the scripted scenario in test/sim/history-rules.test.ts.
  'read-after-acknowledgement': 'what is kept is known',
  'presence-roll': 'whole again after faults',
  'presence-of-the-dead': 'a list tells who is there',
  'list-after-keepers': 'a list can be followed',
  'told-to-keepers': 'told once',
  'presence-before-confirmation': 'a confirmed subscriber is listed',
  'presence-corrections': 'the world outside knows',
  'presence-view-repair': 'whole again after faults',
  'hold-while-reading': 'replay first',
};

export interface RuleProof {
  readonly rule: SafetyRule;
  readonly choice: SwarmChoice;
  /** Null if none of the seeds caused the expected violation. */
  readonly seed: number | null;
  /** What broke without it. */
  readonly broken: string;
  /** The same seed passes when no rule is left out. */
  readonly passesWithAll: boolean;
}

/** Tries `tries` seeds from a likely one on. */
export function findCounterexample(rule: SafetyRule, tries: number): RuleProof {
  const first = LIKELY[rule];
  const profile = PROFILE_OF[rule] ?? 'races';
  // The likely seeds are older than patterns; test/sim/patterns.test.ts shows which rules those need.
  const choice = { profile, patterns: false, ...(rule === 'history-barrier' ? { history: true } : {}) };
  for (let seed = first; seed < first + tries; seed++) {
    const [breach] = runSeed(seed, choice, rule).breaches;
    if (breach?.promise !== EXPECTED_VIOLATION[rule]) continue;
    const passesWithAll = runSeed(seed, choice).breaches.length === 0;
    return { rule, choice, seed, broken: `${breach.promise}: ${breach.text}`, passesWithAll };
  }
  return { rule, choice, seed: null, broken: '', passesWithAll: true };
}

export function runRules(tries: number, print: Print): 'passed' | 'failed' {
  let failed = false;
  for (const rule of RULE_NAMES) {
    const { choice, seed, broken, passesWithAll } = findCounterexample(rule, tries);
    failed ||= seed === null || !passesWithAll;
    print(`${rule} (rule ${RULES[rule].rule}): ${RULES[rule].without}`);
    if (seed === null) print(`  no seed of ${tries} violated "${EXPECTED_VIOLATION[rule]}" without it`);
    else {
      print(`  lumesh sim --seed ${seed}${flagsOf(choice)} --without ${rule}`);
      print(`  ${broken}`);
      if (!passesWithAll) print('  BROKEN: the seed fails with all rules as well');
    }
  }
  return failed ? 'failed' : 'passed';
}
