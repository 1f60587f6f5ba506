/** `lumesh sim`: runs seeds, and tells the story of the first one that breaks a promise. */

import { formatFailure } from './failure-report.js';
import { RULE_NAMES, RULES, type SafetyRule } from './safety-rules.js';
import { PROFILES, type Profile } from './scenario/fault-plan.js';
import { drawSwarm, type SwarmChoice } from './scenario/swarm.js';
import { type Outcome, Simulation } from './simulation.js';

export interface SimOptions {
  /** How many seeds, one after the other. */
  readonly seeds: number;
  /** The first of them; else 1. */
  readonly from?: number;
  /** Only this one, with its transcript. */
  readonly seed?: number;
  readonly nodes?: number;
  readonly profile?: string;
  readonly patterns?: boolean;
  readonly history?: boolean;
  readonly presence?: boolean;
  readonly without?: string;
}

export type Print = (text: string) => void;

export type SimEnd = 'passed' | 'failed' | 'unknown-rule' | 'unknown-profile';

/** Prints as it goes; of what is unknown, the known ones. */
export function runSim(options: SimOptions, print: Print): SimEnd {
  const { without, profile, nodes, patterns, history, presence, from = 1 } = options;
  if (without !== undefined && !isRule(without)) {
    print('The rules that can be left out:');
    for (const name of RULE_NAMES) print(`  ${name.padEnd(36)}rule ${RULES[name].rule}: ${RULES[name].without}`);
    return 'unknown-rule';
  }
  const choice: SwarmChoice = { nodes, profile: profile as Profile | undefined, patterns, history, presence };
  if (profile !== undefined && !PROFILES.includes(profile as Profile)) {
    print(`The profiles: ${PROFILES.join(', ')}`);
    return 'unknown-profile';
  }
  if (options.seed !== undefined) return replay(options.seed, choice, without, print);
  const totals = { publishes: 0, pairs: 0, reported: 0, ms: 0, steps: 0, recovered: 0, notRecovered: 0 };
  for (let done = 0; done < options.seeds; ) {
    const seed = from + done;
    const outcome = runSeed(seed, choice, without);
    if (outcome.breaches.length > 0) return replay(seed, choice, without, print);
    totals.publishes += outcome.publishes;
    totals.pairs += outcome.pairs;
    totals.reported += outcome.reported;
    totals.ms += outcome.ms;
    totals.steps += outcome.steps;
    totals.recovered += outcome.recovered;
    totals.notRecovered += outcome.notRecovered;
    if (++done % 1000 === 0) print(`${done} seeds, ${totals.pairs} pairs …`);
  }
  print(summary(options.seeds, totals));
  return 'passed';
}

function isRule(name: string): name is SafetyRule {
  return (RULE_NAMES as readonly string[]).includes(name);
}

export function runSeed(seed: number, choice: SwarmChoice = {}, without?: SafetyRule): Outcome {
  return new Simulation(drawSwarm(seed, choice), without).run();
}

/** Runs the seed with every line kept, and tells its story. */
function replay(seed: number, choice: SwarmChoice, without: SafetyRule | undefined, print: Print): 'passed' | 'failed' {
  const swarm = drawSwarm(seed, choice);
  const simulation = new Simulation(swarm, without, true);
  const { breaches, hash } = simulation.run();
  formatFailure(swarm, simulation.trace.lines, breaches, print);
  print(`seed ${seed}, trace ${hash}`);
  if (breaches.length === 0) {
    print('every promise was kept');
    return 'passed';
  }
  const left = without === undefined ? '' : ` --without ${without}`;
  print(`replay it: lumesh sim --seed ${seed}${flagsOf(choice)}${left}`);
  return 'failed';
}

/** The choice as the command line takes it. */
export function flagsOf({ nodes, profile, patterns, history, presence }: SwarmChoice): string {
  return [
    nodes === undefined ? '' : ` --nodes ${nodes}`,
    profile === undefined ? '' : ` --profile ${profile}`,
    patterns === undefined ? '' : patterns ? ' --patterns' : ' --no-patterns',
    history === undefined ? '' : history ? ' --history' : ' --no-history',
    presence === undefined ? '' : presence ? ' --presence' : ' --no-presence',
  ].join('');
}

type Totals = Pick<Outcome, 'publishes' | 'pairs' | 'reported' | 'ms' | 'steps' | 'recovered' | 'notRecovered'>;

function summary(seeds: number, totals: Totals): string {
  const { publishes, pairs, reported, ms, steps, recovered, notRecovered } = totals;
  const hours = (ms / 3_600_000).toFixed(1);
  const histories =
    recovered + notRecovered === 0
      ? ''
      : `; of clients that came back with a position ${recovered} had everything, and ${notRecovered} were told that they had not`;
  return (
    `${seeds} seeds passed: ${hours} hours of virtual time, ${steps} events, ${publishes} publishes, ` +
    `${pairs} pairs of a publish and a subscriber that it was owed to, ${reported} misses, all of them reported${histories}`
  );
}
