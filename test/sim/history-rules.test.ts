/** For each rule of docs/history.md a seed that fails without it. */
import t from 'tap';
import { findCounterexample } from '../../src/sim/rule-necessity.js';
import { RULE_NAMES, RULES } from '../../src/sim/safety-rules.js';

for (const rule of RULE_NAMES.filter((name) => typeof RULES[name].rule === 'string')) {
  t.test(`the rule ${rule} is needed: without it ${RULES[rule].without}`, async (t) => {
    const { seed, broken, passesWithAll } = findCounterexample(rule, 100);
    t.not(seed, null, 'some seed fails without it');
    t.comment(broken);
    t.ok(passesWithAll, 'and passes with it');
  });
}
