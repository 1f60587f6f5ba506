/** Parses the durations in settings, flags and scripts. */

const MILLISECONDS: readonly (readonly [RegExp, number])[] = [
  [/^us$/, 0.001],
  [/^(ms|msecs?|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1000],
  // A capital M alone could mean months.
  [/^m$/, 60_000],
  [/^(mins?|minutes?)$/i, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, 86_400_000],
];

/** Returns milliseconds for `10s`, `5 minutes` or `1h30m`, and undefined for other text. */
export function parseDuration(text: string): number | undefined {
  let total = 0;
  let length = 0;
  for (const [part, amount, name] of text.matchAll(/(\d+(?:\.\d+)?)\s*([a-z]+)\s*/giy)) {
    total += Number(amount) * (MILLISECONDS.find(([names]) => names.test(name))?.[1] ?? Number.NaN);
    length += part.length;
  }
  // Rounding removes floating-point error: 1.1h is a whole number of seconds.
  return length === text.length && !Number.isNaN(total) ? Math.round(total * 1000) / 1000 : undefined;
}
