/** Compares recorded values. `samples` maps each system's name to its value in every round. */
import { format, median } from './measure.mjs';

const quotient = (a, b) => (a === b ? 1 : a / b);

/** Bare programs show the limit that a library or the disk sets. */
const isBare = ([system]) => system.startsWith('Bare ');
/** Earlier releases are measured only to check aims. */
export const isEarlierRelease = (system) => system.startsWith('lumesh ');
/** Bare programs lack most features, and other releases or setups of lumesh are not competitors, so they are not ranked. */
export const isRanked = (entry) => !isBare(entry) && !/^lumesh[ ,]/.test(entry[0]);

/** Returns true if `own` is better than `other` in every round. Values of one round were measured under the same conditions. */
export const winsEveryRound = ({ lowerIsBetter }, own, other) =>
  own.every((value, round) => (lowerIsBetter ? value < other[round] : value > other[round]));

const OUTCOMES = ['loss', 'tie', 'win'];
/** Orders comparisons from the largest loss to the largest win. A clear loss comes before a tie with a worse median. */
const byOutcome = (a, b) => OUTCOMES.indexOf(a.outcome) - OUTCOMES.indexOf(b.outcome) || a.advantage - b.advantage;

/**
 * Compares lumesh with the best other system, or returns null if there is none. `advantage` is the ratio of the medians,
 * and is above 1 if lumesh is better. `rounds` has the same ratio for each round. `outcome` is `win` or `loss` if the same
 * system is better in every round, and otherwise `tie`.
 */
export function compare(metric, { lumesh, ...others }) {
  if (!lumesh) return null;
  const advantage = (own, other) => (metric.lowerIsBetter ? quotient(other, own) : quotient(own, other));
  const all = Object.entries(others)
    .filter(isRanked)
    .map(([system, values]) => {
      const isLoss = winsEveryRound(metric, values, lumesh);
      return {
        system,
        advantage: advantage(median(lumesh), median(values)),
        outcome: isLoss ? 'loss' : winsEveryRound(metric, lumesh, values) ? 'win' : 'tie',
        rounds: values.map((value, round) => advantage(lumesh[round], value)),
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

/** Lists every recorded metric, in the order of the scenarios. */
export function recordedMetrics(scenarios, results) {
  return Object.entries(scenarios).flatMap(([name, { title, metrics }]) =>
    Object.entries(metrics).flatMap(([key, metric]) => {
      const samples = results.scenarios[name]?.values[key];
      if (!samples) return [];
      return [{ name, title, metric, samples, comparison: compare(metric, samples), aim: checkAim(metric, samples) }];
    }),
  );
}

/** Returns the metrics that have a comparison, from the largest loss to the largest win. */
export const worstFirst = (rows) =>
  rows.filter(({ comparison }) => comparison).sort((a, b) => byOutcome(a.comparison, b.comparison));
