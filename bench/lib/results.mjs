/** Compares recorded values. `samples` maps each system's name to its value in every round. */
import { format, median } from './measure.mjs';

const quotient = (a, b) => (a === b ? 1 : a / b);

/** Bare programs show the limit that a library or the disk sets. */
const isBare = ([system]) => system.startsWith('Bare ');
/** Earlier releases are measured only to check aims. */
export const isEarlierRelease = (system) => system.startsWith('lumesh ');
/** Bare programs lack most features, and other releases or setups of lumesh are not competitors, so they are not ranked. */
export const isRanked = (entry) => !isBare(entry) && !/^lumesh[ ,]/.test(entry[0]);

/** Returns true if the worst round of `own` is better than the best round of `other`, so that their ranges do not overlap. */
export const isAhead = ({ lowerIsBetter }, own, other) =>
  lowerIsBetter ? Math.max(...own) < Math.min(...other) : Math.min(...own) > Math.max(...other);

const OUTCOMES = ['loss', 'tie', 'win'];
/** Orders comparisons from the largest loss to the largest win. A clear loss comes before a tie with a worse median. */
const byOutcome = (a, b) => OUTCOMES.indexOf(a.outcome) - OUTCOMES.indexOf(b.outcome) || a.advantage - b.advantage;

/**
 * Compares lumesh with the best other system, or returns null if there is none. `advantage` is the ratio of the medians,
 * and is above 1 if lumesh is better. `outcome` is `win` or `loss`, or `tie` if the ranges of the rounds overlap.
 */
export function compare(metric, { lumesh, ...others }) {
  if (!lumesh) return null;
  const advantage = (own, other) => (metric.lowerIsBetter ? quotient(other, own) : quotient(own, other));
  const all = Object.entries(others)
    .filter(isRanked)
    .map(([system, values]) => {
      const isLoss = isAhead(metric, values, lumesh);
      return {
        system,
        advantage: advantage(median(lumesh), median(values)),
        outcome: isLoss ? 'loss' : isAhead(metric, lumesh, values) ? 'win' : 'tie',
      };
    });
  return all.sort(byOutcome)[0] ?? null;
}

export function describeComparison({ outcome, advantage }) {
  if (outcome === 'tie') return 'tie';
  const factor = Math.max(advantage, 1 / advantage);
  const word = advantage > 1 ? 'better' : 'worse';
  return Number.isFinite(factor) ? `${factor.toFixed(factor < 10 ? 2 : 0)}× ${word}` : word;
}

/**
 * Checks a metric's aim against the medians. Returns null if there is no aim or a system was not measured. `bare` is the
 * result of the scenario's bare program in the same unit, or an empty string.
 */
export function checkAim({ aim, lowerIsBetter }, samples) {
  if (!aim || !samples.lumesh || (aim.of && !samples[aim.of])) return null;
  const resultOf = (values) => (aim.of ? quotient(median(values), median(samples[aim.of])) : median(values));
  const unit = aim.of ? `× ${aim.of}` : '';
  const describe = (values) => `${aim.of ? resultOf(values).toFixed(2) : format(resultOf(values))}${unit}`;
  const value = resultOf(samples.lumesh);
  const bare = Object.entries(samples).find((entry) => isBare(entry) && entry[0] !== aim.of);
  return {
    aim: `${lowerIsBetter ? 'at most' : 'at least'} ${aim.limit}${unit}`,
    measured: describe(samples.lumesh),
    bare: bare ? describe(bare[1]) : '',
    met: lowerIsBetter ? value <= aim.limit : value >= aim.limit,
  };
}

/** Formats the lowest and the highest value. */
export const range = (values) => `${format(Math.min(...values))}–${format(Math.max(...values))}`;

/** The fields of a result that describe how it was measured. Figures that differ in any of them are not comparable. */
const setupKeyOf = ({ release, machine, runtime, nodeOptions }) =>
  JSON.stringify([release, machine, runtime, nodeOptions]);

/** Groups the recorded scenarios by release, machine and runtime. Several groups are labeled A, B and so on, newest release first. */
export function setupsOf(scenarios, results) {
  const setups = new Map();
  for (const name of Object.keys(scenarios)) {
    const result = results.scenarios[name];
    if (!result) continue;
    const { release, machine, runtime, nodeOptions } = result;
    const setup = setups.get(setupKeyOf(result)) ?? { release, machine, runtime, nodeOptions, names: [] };
    setup.names.push(name);
    setups.set(setupKeyOf(result), setup);
  }
  return [...setups.values()]
    .sort((a, b) => b.release.localeCompare(a.release, 'en', { numeric: true }))
    .map((setup, i) => ({ ...setup, label: setups.size > 1 ? String.fromCharCode('A'.charCodeAt(0) + i) : null }));
}

/** Lists every recorded metric, in the order of the scenarios. */
export function recordedMetrics(scenarios, results) {
  const setups = setupsOf(scenarios, results);
  return Object.entries(scenarios).flatMap(([name, { title, metrics }]) =>
    Object.entries(metrics).flatMap(([key, metric]) => {
      const samples = results.scenarios[name]?.values[key];
      if (!samples) return [];
      const setup = setups.find(({ names }) => names.includes(name));
      return [
        {
          name,
          key,
          title,
          metric,
          samples,
          setup,
          comparison: compare(metric, samples),
          aim: checkAim(metric, samples),
        },
      ];
    }),
  );
}

/** Returns the metrics that have a comparison, from the largest loss to the largest win. */
const worstFirst = (rows) =>
  rows.filter(({ comparison }) => comparison).sort((a, b) => byOutcome(a.comparison, b.comparison));

/** A loss against a count of 0 has no ratio and would always rank first, so it is omitted if it meets its aim. */
const isLoss = ({ comparison, aim }) => comparison?.outcome === 'loss' && !(comparison.advantage === 0 && aim?.met);
const isFirstOfScenario = (row, _, rows) => rows.find(({ name }) => name === row.name) === row;

/** Returns the largest loss of each scenario that has one, the worst first. */
export const largestLosses = (rows) => worstFirst(rows.filter(isLoss)).filter(isFirstOfScenario);
