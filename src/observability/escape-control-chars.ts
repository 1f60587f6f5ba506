/**
 * Text of others on this terminal: what would move the cursor, change colours or the direction of writing is shown instead of
 * done, and a message is one line. Everything else stays as it is, so that JSON can be copied; `--json` gives the exact text.
 */

/** Control characters but the tab, and those that reorder or hide text around them. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for.
const ACTIVE = /[\u0000-\u0008\u000a-\u001f\u007f-\u009f\u2028-\u202e\u2066-\u2069\ufeff]/g;
const NAMED: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r' };

export function escapeControlChars(text: string): string {
  return text.replace(ACTIVE, (one) => NAMED[one] ?? codeOf(one));
}

function codeOf(one: string): string {
  const code = one.charCodeAt(0);
  return code < 256 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16)}`;
}
