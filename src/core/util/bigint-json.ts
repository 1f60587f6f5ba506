/**
 * JSON whose integers keep their digits. JSON.parse rounds those beyond 2^53, and ids of users are often longer: the next one would be
 * somebody else's. Here they are bigints.
 */

/**
 * What begins or ends a string, an escape within one, and integers of at least 16 digits, which JSON.parse may round. (One expression for
 * a whole string takes a place on the stack for each of its characters: some megabytes are too many.)
 */
const QUOTE_ESCAPE_OR_LONG_INTEGER = /"|\\.|(?<![\w.+-])-?\d{16,}(?![\d.eE])/g;

/** The same JSON text with long integers as strings, so that no digit is lost. `text` is known to be valid JSON. */
export function withLongIntegersAsText(text: string): string {
  let inString = false;
  return text.replace(QUOTE_ESCAPE_OR_LONG_INTEGER, (match) => {
    if (match === '"') inString = !inString;
    return inString || match === '"' ? match : `"${match}"`;
  });
}

/** The maximum nesting depth of JSON from clients and API callers. Parsing deeper input takes a disproportionate amount of CPU time. */
export const MAX_JSON_DEPTH = 1000;

/** Returns an error message if `text` exceeds MAX_JSON_DEPTH, and null otherwise. Call it before parsing; `text` need not be valid JSON. */
export function depthProblem(text: string): string | null {
  if (text.length <= MAX_JSON_DEPTH || countUpToLimit(text, '[') + countUpToLimit(text, '{') <= MAX_JSON_DEPTH)
    return null;
  let depth = 0;
  let inString = false;
  for (let i = 0; i < text.length; i++) {
    const char = text[i];
    if (char === '"') inString = !inString;
    else if (inString) i += char === '\\' ? 1 : 0;
    else if (char === ']' || char === '}') depth--;
    else if ((char === '[' || char === '{') && ++depth > MAX_JSON_DEPTH)
      return `JSON is nested more than ${MAX_JSON_DEPTH} levels deep`;
  }
  return null;
}

/** A native search rules out most texts faster than the loop in depthProblem. */
function countUpToLimit(text: string, char: string): number {
  let count = 0;
  for (let at = text.indexOf(char); at >= 0 && count <= MAX_JSON_DEPTH; at = text.indexOf(char, at + 1)) count++;
  return count;
}

/** What JSON.parse gives, but for integers that it would round. */
export function parseBigIntJson(text: string): unknown {
  const value: unknown = JSON.parse(text);
  return /\d{16}/.test(text) ? exact(value, JSON.parse(withLongIntegersAsText(text))) : value;
}

/** `digits`: the same value with long integers as text. */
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

/** As JSON.stringify, also for bigints. */
export function stringifyBigIntJson(value: unknown): string {
  if (typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'null';
  if (Array.isArray(value)) return `[${value.map(stringifyBigIntJson).join(',')}]`;
  const members = Object.entries(value).filter(([, item]) => item !== undefined);
  return `{${members.map(([name, item]) => `${JSON.stringify(name)}:${stringifyBigIntJson(item)}`).join(',')}}`;
}
