/**
 * Extracts the source text of values from JSON. The input must already have passed JSON.parse and is not validated
 * again.
 */

const QUOTE = 34;
const BACKSLASH = 92;
const COMMA = 44;

/** Returns the text of the value at `path`, which must exist. As in JSON.parse, the last duplicate key wins. */
export function memberText(json: string, path: readonly string[]): string {
  let [begin, end] = [0, json.length];
  for (const name of path) [begin, end] = member(json, begin, name);
  return json.slice(begin, end);
}

/** Returns the text of each array item. */
export function itemTexts(json: string): string[] {
  const items: string[] = [];
  let next = skipSpace(json, skipSpace(json, 0) + 1);
  while (json[next] !== ']') {
    const end = skipValue(json, next);
    items.push(json.slice(next, end));
    next = skipSpace(json, end);
    if (json.charCodeAt(next) === COMMA) next = skipSpace(json, next + 1);
  }
  return items;
}

/** Returns the text of every member of an object in one pass. Separate `memberText` calls would take quadratic time. */
export function memberTexts(json: string): ReadonlyMap<string, string> {
  const texts = new Map<string, string>();
  eachMember(json, 0, (name, begin, end) => texts.set(textOf(name), json.slice(begin, end)));
  return texts;
}

/** Returns the start and end of a member's value in the object that starts at `at`. */
function member(json: string, at: number, key: string): [number, number] {
  let found: [number, number] = [at, at];
  eachMember(json, at, (name, begin, end) => {
    if (textOf(name) === key) found = [begin, end];
  });
  return found;
}

/** Calls the visitor with each member's quoted name and the range of its value. */
function eachMember(json: string, at: number, visit: (name: string, begin: number, end: number) => void): void {
  let next = skipSpace(json, at) + 1;
  for (;;) {
    next = skipSpace(json, next);
    if (json.charCodeAt(next) !== QUOTE) return;
    const nameEnd = skipString(json, next);
    const begin = skipSpace(json, skipSpace(json, nameEnd) + 1);
    const end = skipValue(json, begin);
    visit(json.slice(next, nameEnd), begin, end);
    next = skipSpace(json, end);
    if (json.charCodeAt(next) !== COMMA) return;
    next++;
  }
}

const textOf = (name: string): string => (name.includes('\\') ? JSON.parse(name) : name.slice(1, -1));

function skipValue(json: string, at: number): number {
  const first = json[at];
  if (first === '"') return skipString(json, at);
  if (first !== '{' && first !== '[') {
    let end = at;
    while (end < json.length && !',]} \t\r\n'.includes(json[end])) end++;
    return end;
  }
  let depth = 0;
  for (let i = at; ; i++) {
    const unit = json[i];
    if (unit === '"') i = skipString(json, i) - 1;
    else if (unit === '{' || unit === '[') depth++;
    else if ((unit === '}' || unit === ']') && --depth === 0) return i + 1;
  }
}

/** Returns the index after the closing quote. */
function skipString(json: string, at: number): number {
  let end = json.indexOf('"', at + 1);
  while (isEscaped(json, end)) end = json.indexOf('"', end + 1);
  return end + 1;
}

function isEscaped(json: string, at: number): boolean {
  let before = at - 1;
  while (json.charCodeAt(before) === BACKSLASH) before--;
  return (at - before) % 2 === 0;
}

function skipSpace(json: string, at: number): number {
  let next = at;
  while (' \t\r\n'.includes(json[next] ?? 'x')) next++;
  return next;
}
