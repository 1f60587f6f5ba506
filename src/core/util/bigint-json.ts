/**
 * JSON that preserves large integers as bigints. JSON.parse rounds integers above 2^53, which could turn one user's ID
 * into another's.
 */

/**
 * Matches a quote, an escape, or an integer of 16 or more digits. Matching whole strings instead would overflow the
 * stack on strings of several megabytes.
 */
const QUOTE_ESCAPE_OR_LONG_INTEGER = /"|\\.|(?<![\w.+-])-?\d{16,}(?![\d.eE])/g;

/** Returns the JSON text with long integers quoted. `text` must be valid JSON. */
export function withLongIntegersAsText(text: string): string {
  let inString = false;
  return text.replace(QUOTE_ESCAPE_OR_LONG_INTEGER, (match) => {
    if (match === '"') inString = !inString;
    return inString || match === '"' ? match : `"${match}"`;
  });
}

/** The maximum nesting depth of JSON from clients and API callers. Parsing deeper input takes a disproportionate amount of CPU time. */
export const MAX_JSON_DEPTH = 1000;

/**
 * Returns an error message if `text` exceeds `maxDepth`, and null otherwise. Call it before parsing; `text` need not be valid
 * JSON. `maxDepth` must not be below MAX_JSON_DEPTH.
 */
export function depthProblem(text: string, maxDepth = MAX_JSON_DEPTH): string | null {
  if (text.length <= MAX_JSON_DEPTH || countUpToLimit(text, '[') + countUpToLimit(text, '{') <= MAX_JSON_DEPTH)
    return null;
  let depth = 0;
  for (let i = 0; i < text.length; i++) {
    const char = text[i];
    if (char === '"') i = endOfString(text, i);
    else if (char === ']' || char === '}') depth--;
    else if ((char === '[' || char === '{') && ++depth > maxDepth)
      return `JSON is nested more than ${maxDepth} levels deep`;
  }
  return null;
}

/** Returns the index of the quotation mark that closes the string at `start`, or the length of the text if there is none. */
function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (text[end - 1 - backslashes] === '\\') backslashes++;
    if (backslashes % 2 === 0) return end;
  }
  return text.length;
}

/**
 * Counts the occurrences of `char`, stopping above MAX_JSON_DEPTH. `indexOf` rules out most input faster than the loop
 * in `depthProblem`.
 */
function countUpToLimit(text: string, char: string): number {
  let count = 0;
  for (let at = text.indexOf(char); at >= 0 && count <= MAX_JSON_DEPTH; at = text.indexOf(char, at + 1)) count++;
  return count;
}

/** Like JSON.parse, but returns unsafe integers as bigints. */
export function parseBigIntJson(text: string): unknown {
  const value: unknown = JSON.parse(text);
  return /\d{16}/.test(text) ? exact(value, JSON.parse(withLongIntegersAsText(text))) : value;
}

/** Restores the unsafe integers in `value` from `digits`, the same value parsed with long integers as strings. */
function exact(value: unknown, digits: unknown): unknown {
  if (typeof value === 'number')
    return typeof digits === 'string' && !Number.isSafeInteger(value) ? BigInt(digits) : value;
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((item, i) => exact(item, (digits as unknown[])[i]));
  const members = Object.entries(value).map(([name, item]) => [
    name,
    exact(item, (digits as typeof value)[name as never]),
  ]);
  return Object.fromEntries(members);
}

/** Like JSON.stringify, but supports bigints. */
export function stringifyBigIntJson(value: unknown): string {
  if (typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'null';
  if (Array.isArray(value)) return `[${value.map(stringifyBigIntJson).join(',')}]`;
  const members = Object.entries(value).filter(([, item]) => item !== undefined);
  return `{${members.map(([name, item]) => `${JSON.stringify(name)}:${stringifyBigIntJson(item)}`).join(',')}}`;
}
