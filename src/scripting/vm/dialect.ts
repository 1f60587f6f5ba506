/**
 * Support for `lua.dialect`. The `lua54` dialect is plain Lua 5.4. In the `connmix` dialect:
 * - JSON null decodes to nil.
 * - Floats are formatted as in CONNMIX (floats.ts).
 * - Functions that Lua 5.4 removed are available (lua/connmix.lua).
 * - String literals may contain unknown escapes such as "\/".
 *
 * This file handles those escapes, and adds a hint to errors that the wrong dialect probably caused.
 */

import { COMMENT_OR_STRING } from '../../access/lua-source.js';
import type { LuaConfig } from '../../config/schema.js';

export type Dialect = LuaConfig['dialect'];

/** Matches Lua 5.4's errors for unknown escapes. Lua 5.1 ignores the backslash in such an escape. */
export const UNKNOWN_ESCAPE = /invalid escape sequence|hexadecimal digit expected|missing '\{'/;
const BACKSLASH = /(\\(?:x[\da-fA-F]{2}|u\{|[abfnrtvz\\"'\r\n\d]))|\\/g;

export function withoutUnknownEscapes(text: Buffer): Buffer {
  const isText = /^["']/;
  const rewritten = text
    .toString('latin1')
    .replace(COMMENT_OR_STRING, (token) =>
      isText.test(token) ? token.replace(BACKSLASH, (_, validEscape = '') => validEscape) : token,
    );
  return Buffer.from(rewritten, 'latin1');
}

/** Names that exist only in the `connmix` dialect, as they appear in Lua's error messages. */
const ONLY_CONNMIX = [
  'module',
  'newproxy',
  'gcinfo',
  'seeall',
  'foreach',
  'foreachi',
  'log10',
  'ldexp',
  'frexp',
  'atan2',
  'cosh',
  'sinh',
  'tanh',
];
const MISSING = new RegExp(`(?:global|field|method) '(${ONLY_CONNMIX.join('|')})'`);
/** Matches errors caused by mix.null, or by a fraction where an integer is required. */
const OTHER_VALUES = /a userdata value|number has no integer representation|is not an integer|mix\.null/;

/** Adds a hint to an error message if the dialect is the likely cause. */
export function withDialect(text: string, dialect: Dialect): string {
  if (dialect === 'connmix') return text;
  const [first] = text.split('\n', 1);
  const missing = MISSING.exec(first)?.[1];
  const reason =
    missing !== undefined
      ? `'${missing}' is not available with lua.dialect: lua54; use connmix`
      : OTHER_VALUES.test(first)
        ? 'with lua.dialect: lua54, JSON null is mix.null and numbers follow Lua 5.4; use connmix for CONNMIX scripts'
        : null;
  return reason === null ? text : `${first} (${reason})${text.slice(first.length)}`;
}
