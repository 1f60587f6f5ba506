/** `lumesh sim`: runs the simulator from the command line. */
import { runDurableSim } from '../sim/durable/run-seeds.js';
import { runRules } from '../sim/rule-necessity.js';
import { runSim, type SimOptions } from '../sim/run-seeds.js';
import { isDurableRule, isMapRule } from '../sim/safety-rules.js';
import { CommandError, EXIT } from './exit.js';

interface SimulateOptions extends SimOptions {
  /** Verifies that disabling each rule makes at least one seed fail. */
  readonly rules?: boolean;
}

/** Maximum number of seeds to try for each rule. */
const RULE_TRIES = 3000;

/** Throws a CommandError with exit code 1 if a seed fails, or 2 for an unknown rule or profile. */
export function simulate(options: SimulateOptions, print: (text: string) => void): void {
  if (isDurableRule(options.without) && !options.durable)
    throw new CommandError(EXIT.usage, `the rule "${options.without}" applies only to durable history; add --durable`);
  if (isMapRule(options.without) && !options.maps)
    throw new CommandError(EXIT.usage, `the rule "${options.without}" applies only to maps; add --maps`);
  if (options.gateways && options.durable)
    throw new CommandError(EXIT.usage, '--gateways does not apply to durable runs; use --durable --profile slow');
  const runSeeds = options.durable ? runDurableSim : runSim;
  const outcome = options.rules ? runRules(RULE_TRIES, print) : runSeeds(options, print);
  if (outcome === 'unknown-rule')
    throw new CommandError(EXIT.usage, `unknown rule "${options.without}"; the valid rules are listed above`);
  if (outcome === 'unknown-profile')
    throw new CommandError(EXIT.usage, `unknown profile "${options.profile}"; the valid profiles are listed above`);
  if (outcome === 'failed')
    throw new CommandError(EXIT.refused, 'a guarantee was violated; run the command above to replay the failure');
}
