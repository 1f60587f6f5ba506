/**
 * Which names of the function library a script uses, read from its text without running it: `mix.mesh.publish`, `string.rep`,
 * `conn:send`, and the modules that it requires. For `lumesh migrate`, which says what a script would not find.
 */

export interface UsedName {
  /** `mix.queue.push`, or `conn:send`. */
  readonly name: string;
  readonly line: number;
}

export interface Used {
  readonly names: readonly UsedName[];
  /** Those that the script makes itself: `function string.trim(s)`, `string.trim = …`. */
  readonly made: readonly string[];
  /** As `require` is given them. */
  readonly modules: readonly UsedName[];
}

/** A comment or a text, short or with long brackets; what is left is code. */
export const QUIET =
  /--\[(=*)\[[\s\S]*?(?:\]\1\]|$)|--[^\n]*|\[(=*)\[[\s\S]*?(?:\]\2\]|$)|"(?:\\[\s\S]|[^"\\\n])*"|'(?:\\[\s\S]|[^'\\\n])*'/g;
const REQUIRE = /\brequire\s*\(?\s*(["'])([^"'\n]+)\1/g;
const LIBRARY =
  /(?<![\w.:]\s*)(?:(?:mix|io|os|string|table|math|debug|bit|coroutine|package|utf8)(?:\s*\.\s*[A-Za-z_]\w*)+|(?:dofile|loadfile)(?=\s*[("'])|arg\b(?!\s*=))/g;
const MADE = /\bfunction\s+(\w+(?:\s*\.\s*\w+)+)|(?<![\w.:])(\w+(?:\s*\.\s*\w+)+)\s*=(?!=)/g;
/** Lua 5.1 has a table `arg` in each function with "...", unless a script declares one. */
const DECLARES_ARG = /\b(?:local|function|for)\b[^=)\n]*\barg\b/;
const METHOD = /(?<![\w.:])conn\s*:\s*([A-Za-z_]\w*)/g;

/** Each name once, where it comes first. */
export function usedNames(text: string): Used {
  const code = text.replace(QUIET, blank);
  const withoutComments = text.replace(QUIET, (quiet) => (quiet.startsWith('--') ? blank(quiet) : quiet));
  const names = [
    ...found(code, LIBRARY, (match) => match[0].replace(/\s+/g, '')),
    ...found(code, METHOD, (match) => `conn:${match[1]}`),
  ];
  const made = found(code, MADE, (match) => (match[1] ?? match[2]).replace(/\s+/g, '')).map(({ name }) => name);
  if (DECLARES_ARG.test(code)) made.push('arg');
  return { names: once(names), made, modules: once(found(withoutComments, REQUIRE, (match) => match[2])) };
}

/** Spaces in the place of a text: as long, and with the same line breaks. */
function blank(text: string): string {
  return text.replace(/[^\n]/g, ' ');
}

function found(text: string, pattern: RegExp, nameOf: (match: RegExpMatchArray) => string): UsedName[] {
  return [...text.matchAll(pattern)].map((match) => ({
    name: nameOf(match),
    line: text.slice(0, match.index).split('\n').length,
  }));
}

function once(names: readonly UsedName[]): UsedName[] {
  const first = new Map<string, UsedName>();
  for (const used of names) if (!first.has(used.name)) first.set(used.name, used);
  return [...first.values()].sort((a, b) => a.line - b.line);
}
