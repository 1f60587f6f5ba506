/**
 * Converts an immutable value that has many receivers only once for each format. The conversions are kept for as long as the
 * value is, and nothing is kept for a value that is not shared.
 */

const conversions = new WeakMap<object, Map<unknown, unknown>>();

/** A format can depend on a request's parameters, so their number needs a limit. */
const MAX_FORMATS = 8;

export const isShared = (value: object): boolean => conversions.has(value);

export function share(value: object): void {
  if (!isShared(value)) conversions.set(value, new Map());
}

/**
 * Returns `convert(value)`. If the value is shared, so is the result, and later calls with the same `format` return it again.
 * A closure needs an explicit format, which must identify everything that it uses.
 */
export function convertOnce<Value, Result>(
  value: Value,
  convert: (value: Value) => Result,
  format: unknown = convert,
): Result {
  const known = conversions.get(value as object);
  if (known === undefined) return convert(value);
  if (known.has(format)) return known.get(format) as Result;
  const result = convert(value);
  if (known.size >= MAX_FORMATS) return result;
  known.set(format, result);
  if (typeof result === 'object' && result !== null) share(result);
  return result;
}
