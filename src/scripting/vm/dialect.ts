/**
 * `lua.dialect`: what of Lua 5.1's and of CONNMIX' ways scripts get. In `lua54` they have plain Lua 5.4. In `connmix`
 * - JSON's null is nil (`Stack.nullIsNil`);
 * - floats are written as CONNMIX writes them (floats.ts);
 * - names are there that Lua 5.4 has dropped (lua/connmix.lua);
 * - a backslash that means nothing may stand in a text: "\/" (`withoutIdleBackslashes`).
 * And what an error says of the dialect, where a script was written for the other one.
 */
import type { LuaConfig } from '../../config/schema.js';
import { QUIET } from '../api-usage-scanner.js';

export type Dialect = LuaConfig['dialect'];

/** The problems that Lua 5.4 has with a backslash before any other character, which Lua 5.1 takes for that character. */
export const IDLE_BACKSLASH = /invalid escape sequence|hexadecimal digit expected|missing '\{'/;
const BACKSLASH = /(\\(?:x[\da-fA-F]{2}|u\{|[abfnrtvz\\"'\r\n\d]))|\\/g;

export function withoutIdleBackslashes(text: Buffer): Buffer {
  const isText = /^["']/;
  const better = text
    .toString('latin1')
    .replace(QUIET, (quiet) => (isText.test(quiet) ? quiet.replace(BACKSLASH, (_, kept = '') => kept) : quiet));
  return Buffer.from(better, 'latin1');
}

/** What only `connmix` has, as errors of Lua name it: global, field or method. */
const ONLY_CONNMIX = [
  'module',
  'newproxy',
  'gcinfo',
  'io',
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
/** JSON's null as a value of its own, and numbers with a fraction where an integer belongs. */
const OTHER_VALUES = /a userdata value|number has no integer representation|mix\.null/;

/** The text of an error, with a word about the dialect where that is likely to be the reason. */
export function withDialect(text: string, dialect: Dialect): string {
  if (dialect === 'connmix') return text;
  const [first] = text.split('\n', 1);
  const missing = MISSING.exec(first)?.[1];
  const reason =
    missing !== undefined
      ? `'${missing}' is not in this dialect of Lua (lua.dialect: lua54), but in connmix`
      : OTHER_VALUES.test(first)
        ? 'in this dialect of Lua (lua.dialect: lua54) null is mix.null and numbers are as in Lua 5.4; scripts of CONNMIX want connmix'
        : null;
  return reason === null ? text : `${first} (${reason})${text.slice(first.length)}`;
}
