/** `lumesh sim`: runs the simulator from the command line. */

import { randomInt } from 'node:crypto';
import { runDurableSim } from '../sim/durable/run-seeds.js';
import { runRules } from '../sim/rule-necessity.js';
import { replayMix, runMixes } from '../sim/run-mixes.js';
import { type Print, runSim, type SimEnd, type SimOptions } from '../sim/run-seeds.js';
import { isDurableRule, isKeyRule, isMapRule } from '../sim/safety-rules.js';
import { CommandError, EXIT } from './exit.js';

interface SimulateOptions extends SimOptions {
  /** Verifies that disabling each rule makes at least one seed fail. */
  readonly rules?: boolean;
  /** Lets each seed draw its simulator, workloads and faults. */
  readonly mix?: boolean;
  /** Runs mixes for this long instead of `seeds` of them. */
  readonly minutes?: number;
}

/** Maximum number of seeds to try for each rule. */
const RULE_TRIES = 3000;
/** A timed run starts at a random seed below this one, so that each run tests new seeds. */
const MAX_FIRST_SEED = 2e9;

/** Throws a CommandError with exit code 1 if a seed fails, or 2 for an unknown rule or profile. */
export function simulate(options: SimulateOptions, print: Print): void {
  if (isDurableRule(options.without) && !options.durable)
    throw new CommandError(EXIT.usage, `the rule "${options.without}" applies only to durable history; add --durable`);
  if (isMapRule(options.without) && !options.maps)
    throw new CommandError(EXIT.usage, `the rule "${options.without}" applies only to maps; add --maps`);
  if (isKeyRule(options.without) && !options.keys)
    throw new CommandError(EXIT.usage, `the rule "${options.without}" applies only to idempotency keys; add --keys`);
  if (options.keys && options.durable)
    throw new CommandError(EXIT.usage, '--keys does not apply to durable runs, whose publishes already have keys');
  if (options.gateways && options.durable)
    throw new CommandError(EXIT.usage, '--gateways does not apply to durable runs; use --durable --profile slow');
  const runSeeds = options.mix ? simulateMixes : options.durable ? runDurableSim : runSim;
  const outcome = options.rules ? runRules(RULE_TRIES, print) : runSeeds(options, print);
  if (outcome === 'unknown-rule')
    throw new CommandError(EXIT.usage, `unknown rule "${options.without}"; the valid rules are listed above`);
  if (outcome === 'unknown-profile')
    throw new CommandError(EXIT.usage, `unknown profile "${options.profile}"; the valid profiles are listed above`);
  if (outcome === 'failed')
    throw new CommandError(EXIT.refused, 'a guarantee was violated; run the command above to replay the failure');
}

function simulateMixes({ seed, seeds, from, minutes }: SimulateOptions, print: Print): SimEnd {
  if (seed !== undefined) return replayMix(seed, print);
  if (minutes === undefined) return runMixes({ from: from ?? 1, hasMore: (done) => done < seeds }, print);
  const deadline = performance.now() + minutes * 60_000;
  return runMixes({ from: from ?? randomInt(1, MAX_FIRST_SEED), hasMore: () => performance.now() < deadline }, print);
}
