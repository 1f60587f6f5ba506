/**
 * Implements `npm run sim:seeds -- [--consequences] [--tries 3000] [RULE…]`, which replaces each seed in rule-seeds.ts that no
 * longer fails without its rule.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { findFailingSeed, nearestGoal } from '../../src/sim/rule-necessity.js';
import { RULE_SEEDS } from '../../src/sim/rule-seeds.js';
import { isRule, RULE_NAMES } from '../../src/sim/safety-rules.js';

const FILE = 'src/sim/rule-seeds.ts';

function save(): void {
  const table = `= ${JSON.stringify(RULE_SEEDS, null, 2)};`;
  writeFileSync(FILE, readFileSync(FILE, 'utf8').replace(/= \{.*\};/s, table));
  execFileSync(process.execPath, ['node_modules/@biomejs/biome/bin/biome', 'format', '--write', FILE]);
}

const { values, positionals } = parseArgs({
  options: { consequences: { type: 'boolean' }, tries: { type: 'string', default: '3000' } },
  allowPositionals: true,
});
const tries = Number(values.tries);
if (!Number.isInteger(tries) || tries < 1) throw new Error(`--tries takes a positive integer, not "${values.tries}"`);
const unknown = positionals.find((name) => !isRule(name));
if (unknown !== undefined) throw new Error(`unknown rule "${unknown}"; the rules are ${RULE_NAMES.join(', ')}`);

for (const rule of positionals.length > 0 ? positionals.filter(isRule) : RULE_NAMES) {
  const goal = values.consequences ? 'consequence' : nearestGoal(rule);
  const recorded = RULE_SEEDS[goal][rule] ?? 1;
  const { seed } = findFailingSeed(rule, tries, goal);
  if (seed === recorded) console.log(`${rule}: seed ${seed} still fails`);
  else if (seed === null) {
    console.log(`${rule}: none of ${tries} seeds from ${recorded} fails; raise --tries, or check the rule's scenario`);
    process.exitCode = 1;
  } else {
    console.log(`${rule}: seed ${seed} replaces ${recorded}`);
    RULE_SEEDS[goal][rule] = seed;
    // Saving each result allows a long search to be interrupted.
    save();
  }
}
