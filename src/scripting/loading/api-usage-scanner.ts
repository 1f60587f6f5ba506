/**
 * Finds the library names (`mix.mesh.publish`, `string.rep`, `conn:send`) and modules that a script uses, without
 * running it. `lumesh migrate` and `lumesh config check` use the result to report unavailable functions.
 */
import { COMMENT_OR_STRING } from '../../access/lua-source.js';

export interface UsedName {
  /** For example, `mix.queue.push` or `conn:send`. */
  readonly name: string;
  readonly line: number;
}

export interface ApiUsage {
  readonly names: readonly UsedName[];
  /** Names that the script defines itself, as in `function string.trim(s)` or `string.trim = …`. */
  readonly made: readonly string[];
  /** Library names that are used without a call somewhere, as in `if mix.optional then`. */
  readonly uncalled: readonly string[];
  /** Module names as passed to `require`. */
  readonly modules: readonly UsedName[];
}

const REQUIRE = /\brequire\s*\(?\s*(["'])([^"'\n]+)\1/g;
/** A name after `.` or `:` is a field of another table, but one after the operator `..` is not. */
const LIBRARY =
  /(?<!\w|(?:(?<!\.)\.|:)\s*)(?:(?:mix|io|os|string|table|math|debug|bit|coroutine|package|utf8)(?:\s*\.\s*[A-Za-z_]\w*)+|(?:dofile|loadfile)(?=\s*[("'])|arg\b(?!\s*=))/g;
const DEFINITION = /\bfunction\s+(\w+(?:\s*\.\s*\w+)+)|(?<![\w.:])(\w+(?:\s*\.\s*\w+)+)\s*=(?!=)/g;
/** Lua 5.1 defines an implicit `arg` table in vararg functions, unless the script declares its own `arg`. */
const DECLARES_ARG = /\b(?:local|function|for)\b[^=)\n]*\barg\b/;
const UNCALLED = new RegExp(`${LIBRARY.source}(?!\\w|\\s*(?:[({]|\\.(?!\\.)))`, 'g');
const METHOD = /(?<![\w.:])conn\s*:\s*([A-Za-z_]\w*)/g;

/** Returns each name once, with the line of its first use. */
export function usedNames(text: string): ApiUsage {
  const code = text.replace(COMMENT_OR_STRING, blank);
  const withoutComments = text.replace(COMMENT_OR_STRING, (token) => (token.startsWith('--') ? blank(token) : token));
  const names = [
    ...findMatches(code, LIBRARY, withoutSpaces),
    ...findMatches(code, METHOD, (match) => `conn:${match[1]}`),
  ];
  const made = findMatches(code, DEFINITION, (match) => (match[1] ?? match[2]).replace(/\s+/g, '')).map(
    ({ name }) => name,
  );
  if (DECLARES_ARG.test(code)) made.push('arg');
  return {
    names: firstUses(names),
    made,
    uncalled: [...code.matchAll(UNCALLED)].map(withoutSpaces),
    modules: firstUses(findMatches(withoutComments, REQUIRE, (match) => match[2])),
  };
}

const withoutSpaces = ([text]: RegExpMatchArray): string => text.replace(/\s+/g, '');

/** Replaces text with spaces, preserving its length and line breaks. */
function blank(text: string): string {
  return text.replace(/[^\n]/g, ' ');
}

function findMatches(text: string, pattern: RegExp, nameOf: (match: RegExpMatchArray) => string): UsedName[] {
  let [line, counted] = [1, 0];
  return [...text.matchAll(pattern)].map((match) => {
    line += text.slice(counted, match.index).split('\n').length - 1;
    counted = match.index;
    return { name: nameOf(match), line };
  });
}

function firstUses(names: readonly UsedName[]): UsedName[] {
  const first = new Map<string, UsedName>();
  for (const used of names) if (!first.has(used.name)) first.set(used.name, used);
  return [...first.values()].sort((a, b) => a.line - b.line);
}
