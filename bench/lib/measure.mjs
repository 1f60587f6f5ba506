/** Statistics and formatting shared by the scenarios and the report. */

/** True for a short smoke run, whose results are not meaningful. */
export const quick = process.argv.includes('--quick');

export function median(numbers) {
  const sorted = [...numbers].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

/** Formats a value with three significant digits. */
export function format(value) {
  const rounded = Number(value.toPrecision(3));
  if (rounded >= 1e6) return `${(rounded / 1e6).toPrecision(3)} M`;
  if (rounded >= 1e4) return `${(rounded / 1e3).toPrecision(3)} k`;
  return rounded >= 1000 ? rounded.toLocaleString('en-US') : rounded.toPrecision(3);
}

/** Declares a metric for which a higher value is better. */
export const higher = (label) => ({ label, lowerIsBetter: false });
export const lower = (label) => ({ label, lowerIsBetter: true });

/** Compares lumesh with each other system that has a value. A ratio above 1 favors lumesh. */
export function ratios({ lowerIsBetter }, { lumesh, ...others }) {
  return Object.entries(others).map(([system, value]) => ({
    system,
    ratio: lowerIsBetter ? value / lumesh : lumesh / value,
  }));
}
