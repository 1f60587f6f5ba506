/** Statistics and formatting shared by the scenarios and the report. */

/** True for a short smoke run, whose results are not meaningful. */
export const quick = process.argv.includes('--quick');

/** Every system runs a throughput workload for this long before it is measured. */
export const WARM_UP_MS = quick ? 300 : 2000;
export const MEASURE_MS = quick ? 500 : 2000;

/** Scenarios with a CPU aim get more rounds, because the cost of one round can vary by more than the distance to the aim. */
export const CPU_AIM_ROUNDS = 5;

export function median(numbers) {
  const sorted = [...numbers].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

/** Returns the value below which `fraction` of the numbers lie. */
export function percentile(numbers, fraction) {
  const sorted = Float64Array.from(numbers).sort();
  return sorted[Math.floor(sorted.length * fraction)];
}

/** Formats a value with three significant digits. Small integers have no decimals. */
export function format(value) {
  const rounded = Number(value.toPrecision(3));
  if (rounded >= 1e6) return `${(rounded / 1e6).toPrecision(3)} M`;
  return rounded >= 1000 || Number.isInteger(value) ? rounded.toLocaleString('en-US') : rounded.toPrecision(3);
}

/**
 * Declares a metric for which a higher value is better. The option `aim` is `{ limit }` for an absolute value,
 * or `{ limit, of: SYSTEM }` for a multiple of that system's value.
 */
export const higher = (label, options) => ({ label, lowerIsBetter: false, ...options });
export const lower = (label, options) => ({ label, lowerIsBetter: true, ...options });
