/** Inspects Lua source text without running it. */

/** Matches a Lua comment or string literal, in the short or long-bracket form. */
export const COMMENT_OR_STRING =
  /--\[(=*)\[[\s\S]*?(?:\]\1\]|$)|--[^\n]*|\[(=*)\[[\s\S]*?(?:\]\2\]|$)|"(?:\\[\s\S]|[^"\\\n])*"|'(?:\\[\s\S]|[^'\\\n])*'/g;

export function withoutComments(lua: string): string {
  const stringOrComment = /("(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*')|--\[(=*)\[[\s\S]*?\]\2\]|--.*/g;
  return lua.replace(stringOrComment, '$1');
}
