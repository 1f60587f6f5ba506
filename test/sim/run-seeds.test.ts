import t from 'tap';
import { runSim } from '../../src/sim/run-seeds.js';
import { RULE_NAMES } from '../../src/sim/safety-rules.js';

function lines(): { print: (text: string) => void; text: () => string } {
  const all: string[] = [];
  return { print: (text) => all.push(text), text: () => all.join('\n') };
}

t.test('runSim: prints a one-line summary if all seeds pass', async (t) => {
  const out = lines();
  t.equal(runSim({ seeds: 3, profile: 'calm' }, out.print), 'passed');
  t.match(out.text(), /^3 seeds passed: .* events, \d+ publishes, \d+ expected deliveries/);
});

t.test('runSim: prints the trace, the violation and the command to reproduce a failing seed', async (t) => {
  const out = lines();
  const options = { seeds: 20, profile: 'races', without: 'unsynced-members-included' };
  t.equal(runSim(options, out.print), 'failed');
  const [, seed] = /to reproduce: lumesh sim --seed (\d+) --profile races --without unsynced-members-included$/.exec(
    out.text(),
  ) as string[];
  t.match(out.text(), /profile races: \d+ nodes/);
  t.match(out.text(), /← n\d+'\d+ register/);
  t.match(out.text(), /VIOLATION at [\d.]+ ms: coverage: #\d+ from n\d+/);
  const again = lines();
  t.equal(runSim({ ...options, seed: Number(seed) }, again.print), 'failed');
  t.equal(again.text(), out.text(), 'the replay prints identical output');
  const next = lines();
  t.equal(runSim({ ...options, from: Number(seed) + 1 }, next.print), 'failed');
  const [, later] = /to reproduce: lumesh sim --seed (\d+)/.exec(next.text()) as string[];
  t.ok(Number(later) > Number(seed), 'the run starts at the given seed');
});

t.test('runSim: lists the valid names if a rule or profile is unknown', async (t) => {
  const rules = lines();
  t.equal(runSim({ seeds: 1, without: 'gravity' }, rules.print), 'unknown-rule');
  for (const name of RULE_NAMES) t.match(rules.text(), name);
  const profiles = lines();
  t.equal(runSim({ seeds: 1, profile: 'quiet' }, profiles.print), 'unknown-profile');
  t.match(profiles.text(), 'races');
});
