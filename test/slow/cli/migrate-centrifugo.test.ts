/**
 * Converts Centrifugo configurations, follows each piece of advice, and checks that lumesh then behaves as Centrifugo does with
 * the original file. To confirm the expected results on Centrifugo itself, set CENTRIFUGO to the path of its program.
 */
import t, { type Test } from 'tap';
import { ADVICE_SCENARIOS, adviceOf } from '../../cli/centrifugo/advice.js';
import { CONVERSIONS } from '../../cli/centrifugo/conversions.js';
import { startCentrifugo, startLumesh } from '../../cli/centrifugo/deployment.js';
import { type AdviceName, Migration } from '../../cli/centrifugo/migration.js';
import { NAMESPACES } from '../../cli/centrifugo/namespaces.js';
import { configOf, type Scenario } from '../../cli/centrifugo/scenario.js';

const { CENTRIFUGO } = process.env;

async function check(t: Test, scenario: Scenario, advice?: AdviceName): Promise<void> {
  const { nodes = 1, run, expected, onCentrifugo = expected } = scenario;
  const config = await configOf(t, scenario);
  if (CENTRIFUGO)
    t.strictSame(await run(...(await startCentrifugo(t, CENTRIFUGO, config, nodes))), onCentrifugo, 'Centrifugo');
  let migration = await Migration.run(t, config);
  if (advice !== undefined) migration.read(advice);
  if (scenario.correct) migration = await Migration.run(t, scenario.correct(config));
  t.ok(migration.isComplete, 'every key is understood');
  scenario.follow?.(migration);
  t.strictSame(await run(...(await startLumesh(t, migration, nodes))), expected, 'lumesh');
}

for (const [key, scenario] of Object.entries(ADVICE_SCENARIOS))
  t.test(`Migrate: the advice works: ${key}`, (t) => check(t, scenario, adviceOf(key)));

for (const [name, scenario] of Object.entries({ ...CONVERSIONS, ...NAMESPACES }))
  t.test(`Migrate: the converted file preserves ${name}`, (t) => check(t, scenario));
