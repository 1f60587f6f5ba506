/** Inspects Lua source text without running it. */

/** Matches a Lua comment or string literal, in the short or long-bracket form. */
export const COMMENT_OR_STRING =
  /--\[(=*)\[[\s\S]*?(?:\]\1\]|$)|--[^\n]*|\[(=*)\[[\s\S]*?(?:\]\2\]|$)|"(?:\\[\s\S]|[^"\\\n])*"|'(?:\\[\s\S]|[^'\\\n])*'/g;

export function withoutComments(lua: string): string {
  const stringOrComment = /("(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*')|--\[(=*)\[[\s\S]*?\]\2\]|--.*/g;
  return lua.replace(stringOrComment, '$1');
}

/**
 * Returns the parameter list and body of a global function. It returns null unless the definition is the only use of the name,
 * because another definition could replace it. Comments are removed, and each string becomes `()`, so that `f "text"` still
 * looks like a call.
 */
export function functionText(lua: string, name: string): string | null {
  const code = lua.replace(COMMENT_OR_STRING, (token) => (token.startsWith('--') ? ' ' : '()'));
  const head = new RegExp(`\\bfunction\\s+${name}\\s*(?=\\()|\\b${name}\\s*=\\s*function\\s*(?=\\()`).exec(code);
  if (head === null || code.match(new RegExp(`\\b${name}\\b`, 'g'))?.length !== 1) return null;
  const rest = code.slice(head.index + head[0].length);
  let depth = 1;
  for (const { 0: keyword, index } of rest.matchAll(/\b(function|if|do|end)\b/g)) {
    depth += keyword === 'end' ? -1 : 1;
    if (depth === 0) return rest.slice(0, index).replace(/\s+/g, ' ');
  }
  return null;
}

const KEYWORDS = /^(and|else|elseif|end|false|function|if|local|nil|not|or|return|then|true)$/;
const HARMLESS_GLOBALS =
  /^(mix\.(websocket|log|json_encode|json_decode|DEBUG|INFO|WARN|ERROR)|os\.(time|date)|(string|math)\.\w+|table\.concat|error|print|tostring|tonumber|type)$/;
const HARMLESS_METHODS = /^(send|close|close_after|client_id|remote_addr|find|format|gsub|len|lower|match|sub|upper)$/;
const CONSTANT = /^[A-Z][A-Z\d_]+$/;
/**
 * Matches a brace or a name. For a name, the three groups are the `.` or `:` before it, the name itself, and the next
 * character if that is `(`, `{`, `[` or the `=` of an assignment.
 */
const TOKEN = /[{}]|(?:([.:]) ?)?\b([A-Za-z_]\w*(?:\.\w+)*)(?= ?([({[]|=(?!=))?)/g;
/** Matches a declaration such as `local cache = cache`, which makes an outer variable look like a local one. */
const ALIAS = /\blocal (?:\w+ ?, ?)*(\w+)(?: ?, ?\w+)* ?= ?(?:[\w.:()]+ ?, ?)*\1\b/;
const COMPUTED_CALL = /\] ?\(/;

/**
 * Returns true if a function only responds, closes the connection or logs. `text` comes from `functionText`. Such a function
 * calls only the built-in functions above, and uses only its own variables and the script's constants. The check rejects
 * constructs that it does not know, but it does not track the scope of a local.
 */
export function onlyResponds(text: string): boolean {
  const code = text.replaceAll('..', ' + ').replace(/\bpcall ?\( ?(?=mix\.json_decode\b|function\b)/g, '(');
  if (COMPUTED_CALL.test(code) || ALIAS.test(code)) return false;
  const locals = [...code.matchAll(/\blocal (\w+(?: ?, ?\w+)*)/g)].map((match) => match[1]);
  const declared = new Set([code.slice(0, code.indexOf(')')), ...locals].join().match(/\w+/g));
  let tableDepth = 0;
  for (const [token, prefix, name, next] of code.matchAll(TOKEN)) {
    if (name === undefined) tableDepth += token === '{' ? 1 : -1;
    else if (prefix === ':') {
      if (!HARMLESS_METHODS.test(name)) return false;
    } else if (!KEYWORDS.test(name) && !HARMLESS_GLOBALS.test(name)) {
      const isCall = next === '(' || next === '{';
      const isField = prefix === '.' || (tableDepth > 0 && next === '=');
      const isConstant = next === undefined && CONSTANT.test(name);
      if (isCall || !(isField || isConstant || declared.has(name.split('.')[0]))) return false;
    }
  }
  return true;
}
