/** Inspects Lua source text without running it. */

/** Matches a Lua comment or string literal, in the short or long-bracket form. */
export const COMMENT_OR_STRING =
  /--\[(=*)\[[\s\S]*?(?:\]\1\]|$)|--[^\n]*|\[(=*)\[[\s\S]*?(?:\]\2\]|$)|"(?:\\[\s\S]|[^"\\\n])*"|'(?:\\[\s\S]|[^'\\\n])*'/g;

export function withoutComments(lua: string): string {
  const stringOrComment = /("(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*')|--\[(=*)\[[\s\S]*?\]\2\]|--.*/g;
  return lua.replace(stringOrComment, '$1');
}

/**
 * Returns the parameter list and body of a global function, or null if it is not defined. Comments are removed, and each string
 * becomes `()`, so that `f "text"` still looks like a call.
 */
export function functionText(lua: string, name: string): string | null {
  const code = lua.replace(COMMENT_OR_STRING, (token) => (token.startsWith('--') ? ' ' : '()'));
  const head = new RegExp(`\\bfunction\\s+${name}\\s*(?=\\()|\\b${name}\\s*=\\s*function\\s*(?=\\()`).exec(code);
  if (head === null) return null;
  const rest = code.slice(head.index + head[0].length);
  let depth = 1;
  for (const { 0: keyword, index } of rest.matchAll(/\b(function|if|do|end)\b/g)) {
    depth += keyword === 'end' ? -1 : 1;
    if (depth === 0) return rest.slice(0, index);
  }
  return null;
}

const KEYWORDS = /^(and|else|elseif|end|false|if|local|nil|not|or|return|then|true)$/;
const HARMLESS_GLOBALS =
  /^(mix\.(websocket|log|json_encode|json_decode|DEBUG|INFO|WARN|ERROR)|os\.(time|date)|(string|math)\.\w+|tostring|tonumber|type)$/;
const HARMLESS_METHODS = /^(send|close|close_after|find|format|len|lower|match|sub|upper)$/;
/** Matches a brace or a name. It captures the `.` or `:` before the name, and the start of a call or assignment after it. */
const TOKEN = /[{}]|([.:]?)\s*\b([A-Za-z_]\w*(?:\.\w+)*)(?=\s*([({]|=(?!=))?)/g;

/**
 * Returns true if the result of `functionText` can only respond to its client, close the connection and log. Such a function
 * uses no variable or function from the rest of the script. Any construct that this check does not know makes it return false.
 */
export function onlyResponds(text: string): boolean {
  const code = text.replaceAll('..', ' + ').replace(/\bpcall\s*\(\s*mix\.json_decode\b/g, '(');
  // The first pattern is a call of a computed function. The second is an alias of an outer variable, such as `local cache = cache`.
  if (/\]\s*\(|\blocal\s+(\w+)\s*=\s*\1\b/.test(code)) return false;
  const locals = [...code.matchAll(/\blocal\s+(\w+(?:\s*,\s*\w+)*)/g)].map((match) => match[1]);
  const declared = new Set([code.slice(0, code.indexOf(')')), ...locals].join().match(/\w+/g));
  let tableDepth = 0;
  for (const [token, prefix, name, next] of code.matchAll(TOKEN)) {
    if (name === undefined) {
      tableDepth += token === '{' ? 1 : -1;
      continue;
    }
    const isCall = next === '(' || next === '{';
    const isField = prefix === '.' || (tableDepth > 0 && next === '=');
    const isValue = !isCall && (isField || declared.has(name.split('.')[0]));
    const isKnown = prefix === ':' ? HARMLESS_METHODS.test(name) : KEYWORDS.test(name) || HARMLESS_GLOBALS.test(name);
    if (!isKnown && (prefix === ':' || !isValue)) return false;
  }
  return true;
}
