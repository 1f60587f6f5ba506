/**
 * `mix.str_split` and `mix.parse_str`. Query strings are held as latin1 JavaScript strings, with one character per
 * byte, so that splitting and searching are byte-exact.
 */

import { LuaApiError } from '../module.js';
import { utf8Size } from './json-decode.js';

/** A parsed query string. Keys are strings or integers, and values are strings or nested tables. */
export type QueryTable = Map<string | number | bigint, string | QueryTable>;

/** The largest integer index in each table. `[]` appends after that index. */
type LastIndexes = Map<QueryTable, number>;

/** Limits for one query string, similar to PHP's max_input_vars and max_input_nesting_level. */
export const MAX_QUERY_BYTES = 1024 * 1024;
const MAX_VARIABLES = 1000;
const MAX_NESTING = 64;

/**
 * Yields the range of each part between separators. An empty separator splits into UTF-8 characters, with each invalid
 * byte as its own part. This is a generator because a long input can have more parts than fit in memory.
 */
export function* strSplit(text: Buffer, separator: Buffer): Generator<readonly [from: number, to: number]> {
  if (separator.length === 0) {
    for (let at = 0; at < text.length;) {
      const to = Math.min(text.length, at + Math.max(1, utf8Size(text, at)));
      yield [at, to];
      at = to;
    }
    return;
  }
  let from = 0;
  for (let at = text.indexOf(separator); at >= 0; at = text.indexOf(separator, from)) {
    yield [from, at];
    from = at + separator.length;
  }
  yield [from, text.length];
}

/**
 * Parses a query such as `a=1&b[]=2&c[k][l]=3` as PHP's parse_str does. Dots and spaces in a top-level name become `_`.
 * `[]` counts from 1, as in Lua, and explicit indexes are unchanged.
 */
export function parseStr(text: string): QueryTable | LuaApiError {
  if (text.length > MAX_QUERY_BYTES) return new LuaApiError(`input exceeds ${MAX_QUERY_BYTES} bytes`);
  const root: QueryTable = new Map();
  const lastIndexes: LastIndexes = new Map();
  let variables = 0;
  for (const pair of text.split('&')) {
    if (pair === '') continue;
    if (++variables > MAX_VARIABLES) return new LuaApiError(`more than ${MAX_VARIABLES} variables`);
    const equals = pair.indexOf('=');
    const [name = ''] = percentDecode(equals < 0 ? pair : pair.slice(0, equals), true).split('\0', 1);
    const value = equals < 0 ? '' : percentDecode(pair.slice(equals + 1), true);
    const problem = place(root, lastIndexes, name.replace(/^ +/, ''), value);
    if (problem !== null) return new LuaApiError(problem);
  }
  return root;
}

/** Stores a value under a name such as `c[k][]`. As in PHP, a name with nothing before its first bracket is skipped. */
function place(root: QueryTable, lastIndexes: LastIndexes, name: string, value: string): string | null {
  const open = name.indexOf('[');
  const hasPath = open > 0 && name.indexOf(']', open) > 0;
  const first = (hasPath ? name.slice(0, open) : name).replace(/[. []/g, '_');
  if (first === '' || open === 0) return null;
  const path = [first];
  if (hasPath) {
    let rest = name.slice(open);
    for (let end = rest.indexOf(']'); rest.startsWith('[') && end > 0; end = rest.indexOf(']')) {
      path.push(/^[ \t-\r]$/.test(rest.slice(1, end)) ? '' : rest.slice(1, end));
      rest = rest.slice(end + 1);
    }
  }
  if (path.length > MAX_NESTING) return `a name with more than ${MAX_NESTING} levels`;
  let table = root;
  for (let i = 0; i < path.length - 1; i++) {
    const key = keyOf(path[i]!, table, lastIndexes);
    let next = table.get(key);
    if (!(next instanceof Map)) {
      next = new Map();
      table.set(key, next);
    }
    table = next;
  }
  table.set(keyOf(path[path.length - 1]!, table, lastIndexes), value);
  return null;
}

/** Converts a path segment to a key. Indexes are 64-bit as in PHP, so those beyond 2^53 become bigints. */
function keyOf(part: string, table: QueryTable, lastIndexes: LastIndexes): string | number | bigint {
  const last = lastIndexes.get(table) ?? 0;
  if (part !== '' && !/^(0|-?[1-9][0-9]{0,18})$/.test(part)) return part;
  const key = part === '' ? last + 1 : Number(part);
  if (!Number.isSafeInteger(key)) {
    const wide = BigInt(part || key);
    return BigInt.asIntN(64, wide) === wide ? wide : part;
  }
  if (key > last) lastIndexes.set(table, key);
  return key;
}

/** Decodes %XX sequences and leaves invalid ones unchanged. If `plus` is true, `+` becomes a space. */
export function percentDecode(text: string, plus: boolean): string {
  const spaced = plus ? text.replace(/\+/g, ' ') : text;
  if (!spaced.includes('%')) return spaced;
  return spaced.replace(/%([0-9a-fA-F]{2})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));
}

/** Encodes the characters of a latin1 string that match `which` as %XX. */
export function percentEncode(text: string, which: RegExp): string {
  return text.replace(which, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`);
}
