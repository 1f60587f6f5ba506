/** Parses booleans, numbers, durations and sizes from text. */
import { parseDuration } from '../../runtime/duration.js';

const BOOLEANS: ReadonlyMap<string, boolean> = new Map([
  ...['true', 'yes', 'on', '1'].map((word) => [word, true] as const),
  ...['false', 'no', 'off', '0'].map((word) => [word, false] as const),
]);

export function parseBoolean(value: unknown): boolean | undefined {
  return typeof value === 'object' ? undefined : BOOLEANS.get(String(value).trim().toLowerCase());
}

/** The size of each unit of the schema, in milliseconds or bytes. */
const DURATION_UNITS: Readonly<Record<string, number>> = { ms: 1, s: 1000 };
const SIZE_UNITS: Readonly<Record<string, number>> = { bytes: 1, 'bytes/s': 1, MB: 2 ** 20 };

/** Returns the number in the setting's `unit`, or undefined if the text is neither a number nor a quantity of that kind. */
export function parseNumber(text: string, unit = ''): number | undefined {
  const plain = text.trim().replace(/(?<=\d)_(?=\d)/g, '');
  // A leading zero could mean octal.
  if (plain === '' || /^[-+]?0\d/.test(plain)) return undefined;
  if (Number.isFinite(Number(plain))) return Number(plain);
  const isDuration = unit in DURATION_UNITS;
  const amount = isDuration ? parseDuration(plain) : parseSize(unit === 'bytes/s' ? plain.replace(/\/s$/, '') : plain);
  const divisor = isDuration ? DURATION_UNITS[unit] : SIZE_UNITS[unit];
  return amount === undefined || divisor === undefined ? undefined : amount / divisor;
}

export const AMBIGUOUS_NUMBER =
  'the dot could be a decimal point or a thousands separator; write 1500 or 1.5, but not 1.500';

/** Returns true for `10.000` or `1.500 MB`. A fraction has no need for the final zero, so the dot may group thousands. */
export function isAmbiguousNumber(text: string): boolean {
  return /^\s*[1-9]\d{0,2}\.\d\d0(?![\d.]|e[-+\d])/i.test(text);
}

/** Describes the spellings that a setting with this unit accepts, for error messages. */
export function unitHint(unit = ''): string {
  if (unit in DURATION_UNITS)
    return ` (in ${unit === 's' ? 'seconds' : 'milliseconds'}, or a duration such as 30s or 5m)`;
  return unit in SIZE_UNITS ? ` (in ${unit}, or a size such as 64MB)` : '';
}

/** Returns bytes. As in PostgreSQL and nginx, every prefix is a power of 1024, so `64MB` equals `64MiB`. */
function parseSize(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?)\s*(?:([kmgt])i?b?|b|bytes?)$/i.exec(text);
  if (match === null) return undefined;
  return Math.round(Number(match[1]) * 1024 ** ' kmgt'.indexOf(match[2]?.toLowerCase() ?? ' '));
}
